"""The steps of contests, whose entries get a copy of a photo."""

from collections.abc import Callable, Iterable

from tests.node.features.contests.clubs import in_days
from tests.node.features.promises.agreements import EVERYBODY, GROUP, MEMBERS, Place
from tests.node.features.promises.machine import (
    ANY,
    MEMBER,
    OWN_PICTURES,
    YES,
    Machine,
    file_of,
    new_text,
    pick,
    step,
)
from tests.node.features.promises.sights import FORMER_JUDGE, JUDGE, OwnPost

ORGANISER = "moderator"


class ContestSteps(Machine):
    open_contest: int | None = None  # its id

    def contest(self) -> int:
        """Return the id of the open contest, whose entries only their authors and the organiser see."""
        if self.open_contest is None:
            choice = self.random.choice([None, None, GROUP])
            body = {"theme": "Water", "deadline": in_days(30), "group_id": choice and self.group.id}
            self.open_contest = int(self.ask(ORGANISER, "contest", "POST", "/v1/contests", json=body)["id"])
            self.model.contests[self.open_contest] = Place(ORGANISER, set(), choice=choice)
        return self.open_contest

    def entry(
        self, number: int, fits: Callable[[int, OwnPost], bool] = lambda _id, _post: True
    ) -> int | None:
        """Entries have random ids, so they are picked by their posts, which a seed repeats."""
        ids = {post.id: id for id, post in self.site.entries.items() if fits(id, post)}
        return ids.get(pick(ids, number))

    def open_entry(self, number: int, author: str | None = None) -> int | None:
        contest_of, contest_id = self.site.contest_of, self.open_contest
        return self.entry(
            number, lambda id, post: contest_of[id] == contest_id and author in (None, post.owner)
        )

    @step(2, which=ANY, by_file=YES, replaces=YES)
    def enter_contest(self, which: int, by_file: bool, replaces: bool, author: str | None = None) -> None:
        photo = pick((photo for photo in self.site.photos if author in (None, photo.owner)), which)
        if photo is None or photo.owner not in OWN_PICTURES:
            return
        contest_id, title = self.contest(), new_text()
        entry_id, contest = replaces and self.open_entry(which, photo.owner), f"/v1/contests/{contest_id}"
        kind = "replace entry" if entry_id else "enter"
        if by_file:
            picture = pick(OWN_PICTURES[photo.owner], which)
            path = f"{contest}/entries/{entry_id}/uploads" if entry_id else f"{contest}/uploads"
            entry = self.ask(photo.owner, kind, "POST", path, files=file_of(picture), data={"title": title})
        else:
            picture, body = photo.picture, {"title": title, "media_id": str(photo.id)}
            route = ("PATCH", f"{contest}/entries/{entry_id}") if entry_id else ("POST", f"{contest}/entries")
            entry = self.ask(photo.owner, kind, *route, json=body)
        if entry:
            post, place = self.look().entries[int(entry["id"])], self.model.contests[contest_id]
            self.model.give(place, photo.owner, [picture])
            self.model.write([title], post.id, post.media, [place])
            if not by_file:
                self.copied(photo, post.media[0])
        self.check()

    @step(which=ANY, member=MEMBER)
    def share_season(self, which: int, member: str) -> None:
        """A member is an organiser for a while. Entrants have agreed to whoever organises."""
        if self.open_entry(which) is None:
            self.enter_contest(which, by_file=False, replaces=False)
        contest_id = self.contest()
        place = self.model.contests[contest_id]
        season_id = self.ask(ORGANISER, "read contest", "GET", f"/v1/contests/{contest_id}")["season_id"]
        path = f"/v1/contests/seasons/{season_id}"
        for others in ([member], []):
            body = {"organiser_ids": [self.users[name].id for name in (ORGANISER, *others)]}
            if self.ask(ORGANISER, "organisers", "PATCH", path, json=body) is not None:
                place.invited, place.ignores_blocks = {*others}, bool(others)
                for author in OWN_PICTURES:
                    self.model.agree(place, author)
            self.check()

    @step(which=ANY, then=["revoke", "replace"], is_closed=YES)
    def add_judges(self, which: int, then: str, is_closed: bool) -> None:
        """The organiser adds two judges, and ends the link of one."""
        contest_id, judges = self.contest(), self.model.judges
        path, organiser = f"/v1/contests/{contest_id}/judges", self.model.contests[contest_id].owner

        def key(judge: dict[str, str]) -> tuple[int, int]:
            return contest_id, int(judge["token"].partition("-")[0])

        for _ in range(2):
            if not (judge := self.ask(organiser, "add judge", "POST", path, json={"name": new_text()})):
                return
            judges[key(judge)] = JUDGE
        method = "POST" if then == "replace" else "DELETE"
        renewed = self.ask(organiser, f"{then} judge's link", method, f"{path}/{judge['id']}/link")
        judges |= {key(judge): FORMER_JUDGE} | ({key(renewed): JUDGE} if renewed else {})
        self.check()
        if is_closed:
            self.publish_results(which, "judges")

    @step(2, which=ANY, judging=["judges", "members"])
    def publish_results(self, which: int, judging: str) -> None:
        """Entrants have agreed to the judges, and to the site's or group's members for a vote and results."""
        if self.open_entry(which) is None:
            self.enter_contest(which, by_file=False, replaces=False)
        if self.open_entry(which) is None:
            return
        place, contest = self.model.contests[self.open_contest], f"/v1/contests/{self.open_contest}"
        self.ask(place.owner, "choose judging", "PATCH", contest, json={"judging": judging})
        assert self.ask(place.owner, "close contest", "POST", f"{contest}/close")
        self.open_contest, place.ignores_blocks = None, judging == "members"
        voters, readers = ({GROUP}, {GROUP}) if place.choice == GROUP else (MEMBERS, EVERYBODY)
        self.show_entries(place, {JUDGE, *(voters if judging == "members" else ())})
        self.check()
        assert self.ask(place.owner, "publish results", "POST", f"{contest}/publish") is not None
        place.ignores_blocks = False
        self.show_entries(place, readers)
        self.check()

    def show_entries(self, place: Place, audience: Iterable[str]) -> None:
        place.audience = {*audience}
        for author in OWN_PICTURES:
            self.model.agree(place, author, MEMBERS | {JUDGE})

    @step(2, which=ANY, times=[1, 2])
    def switch_visitors(self, which: int, times: int) -> None:
        if entry_id := self.entry(which, lambda id, _: self.site.contest_of[id] != self.open_contest):
            for _ in range(times):
                self.switch_entry(entry_id)

    def switch_entry(self, entry_id: int) -> None:
        """The author agrees that visitors see an entry in the results, or withdraws that."""
        model, post, contest_id = self.model, self.site.entries[entry_id], self.site.contest_of[entry_id]
        path, is_public = f"/v1/contests/{contest_id}/entries/{entry_id}", post.id not in model.public_entries
        kind = "public entry" if is_public else "entry for members"
        if self.ask(post.owner, kind, "PATCH", path, json={"public": is_public}):
            model.public_entries ^= {post.id}
            if is_public:
                model.give(model.contests[contest_id], post.owner, post.pictures)
        self.check()

    @step(which=ANY, by_organiser=YES)
    def end_entry(self, which: int, by_organiser: bool) -> None:
        """A withdrawal deletes the photo, but the entrants of a deleted contest keep theirs."""
        if (entry_id := self.entry(which)) is None:
            return
        post, contest_id = self.site.entries[entry_id], self.site.contest_of[entry_id]
        if by_organiser:
            self.ask(ORGANISER, "delete contest", "DELETE", f"/v1/contests/{contest_id}")
            del self.model.contests[contest_id]
            if contest_id == self.open_contest:
                self.open_contest = None
            self.check()
        else:
            self.ask(post.owner, "withdraw", "DELETE", f"/v1/contests/{contest_id}/entries/{entry_id}")
            self.check({(post.owner, original) for original in post.originals})
