"""What one reader gets from one site: first while nothing is hidden, then after each change."""

import re
from itertools import chain
from typing import NamedTuple
from urllib.parse import unquote

from tests.node.features.visibility.readers import MEMBER, Reader
from tests.node.features.visibility.route_paths import HANDLERS, is_for_staff, template_of

_SEARCHED_WORD = re.compile(r"(?<=[?&]q=)[a-z]+(?=&|$)")


class Finding(NamedTuple):
    path: str
    thing: str
    kind: str  # "id", "word", "hashtag" or "file" for a mark; otherwise the status of the response
    evidence: str


def kind_of(mark, thing):
    if mark.startswith(thing.stem):
        return "hashtag" if mark.endswith("tag") else "word"
    return "id" if mark.isdigit() else "file"


def never(_link):
    return False


class Inspection:
    """Methods take the present `requests` by route, because some ways make new links and archives."""

    def __init__(self, site, name):
        self.site, self.reader, self.name = site, Reader(site, name), name
        self.control = {}  # responses by path, from the time when nothing was hidden
        self.seen = {}  # their marks by thing and path

    def _needs_account(self, route):
        return route.sign_in == "required" and self.name != MEMBER

    def _new(self, requests):
        """Yield the reader's requests that were not in the control."""
        for template, paths in requests.items():
            for path in paths[: 1 if self._needs_account(HANDLERS[template][0]) else None]:
                if path not in self.control and self.reader.requests(path):
                    yield path

    async def crawl_control(self, requests):
        self.control = await self.reader.crawl(self._new(requests))
        self.seen = self.reader.sightings(self.control)

    async def extend_control(self, requests):
        """Add what the routes show now. Only a group's album is on the group's pages, for example."""
        responses = await self.reader.crawl(self._concerning(requests, ()), never)
        for thing, marks in self.reader.sightings(responses).items():
            self.seen[thing].update(marks)

    async def finds(self, requests, thing, templates):
        """Return whether the reader finds the thing in one of these routes now."""
        for path in chain(sorted(self.seen[thing], key=len), self._new(requests)):
            responses = await self.reader.crawl([path], never) if template_of(path) in templates else {}
            if responses and self.reader.sightings(responses)[thing]:
                return True
        return False

    def _named_in(self, path, things):
        return [name for name in things if any(mark in path for mark in self.site.things[name].marks)]

    def _concerning(self, requests, things):
        """Return the requests of the control that show or name these things, and the first that each route
        has answered. Searches count as one if they differ only in their word, and showed the same marks."""
        paths, answered = {}, set()
        for path, response in self.control.items():
            route = HANDLERS.get(template_of(path), [None])[0]
            if route and (is_for_staff(route) or self._needs_account(route)) and not response.is_success:
                continue  # the control has shown that it is refused before its handler runs
            marks = tuple(mark for thing in things for mark in self.seen[thing].get(path, ()))
            if marks or (self._named_in(path, things) and not (response.is_error and "?" in path)):
                paths[_SEARCHED_WORD.sub("", path), marks] = path
            if not response.is_error:
                answered.add(path)
        firsts = (next(filter(answered.__contains__, of_route), None) for of_route in requests.values())
        return [*paths.values(), *filter(None, firsts)]

    async def search(self, requests, things):
        """Return all that the reader gets of these things."""
        paths = [*self._new(requests), *self._concerning(requests, things)]
        responses = await self.reader.crawl(paths, lambda link: link not in self.control)
        seen = self.reader.sightings(responses)
        findings = [
            Finding(path, name, kind_of(mark, self.site.things[name]), mark)
            for name in things
            for path, marks in seen[name].items()
            for mark in marks
        ]
        return findings + await self._answers(responses, things)

    async def _answers(self, responses, things):
        """Return the routes that answer for a hidden thing, but not for one that never existed. They reveal
        its files, its likes, or at least that it exists."""
        probes = []
        for path in (path for path, response in responses.items() if response.status_code != 404):
            address = unquote(path)
            for name in self._named_in(address, things):
                absent = path
                for mark in (mark for mark in self.site.things[name].marks if mark in address):
                    absent = absent.replace(mark, mark[:-3] + ("111" if mark.endswith("555") else "555"))
                probes.append((path, name, absent))
        usual = await self.reader.crawl([absent for _, _, absent in probes], never)
        return [
            Finding(path, name, str(status), f"{status} instead of {usual[absent].status_code}")
            for path, name, absent in probes
            if (status := responses[path].status_code) != usual[absent].status_code
        ]
