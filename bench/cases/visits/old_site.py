"""Measures first visits to a site after ten years, relative to those of the home page on the usual site.

A busy member comes for the first time only once, so each sample needs a new process. Passes measure either
the CPU time, or the longest wait of a second client that requests `/healthz` without a pause.
"""

import statistics
import threading
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from typing import Final

import msgspec
import trio

from bench.cases.visits import kept_data
from bench.cases.visits.contests import Api
from bench.cases.visits.first_visits import data_set, folder_of
from bench.cases.visits.kept_site import KeptSite
from bench.cases.visits.turns import MeteredSite, Plan, start_sites
from bench.cases.visits.visitors import EXPLORE, HOME, SEARCH, Browsers, Page, Visit, visit_of
from bench.clients.connections import RESPONSE_TIMEOUT_S
from bench.clients.load import request
from bench.content import old_site
from bench.content.bench_data import Member
from bench.content.old_site import OldManifest, OldScale
from bench.content.pictures import numbered, photograph_of
from bench.measure import cpu_seconds
from bench.registry import Run
from bench.results import Row, at_most, with_unit
from bench.servers import single_node
from bench.servers.cli_node import ROOT, CliNode

MAIN_GOAL: Final = at_most(2)
OTHER_GOAL: Final = at_most(5)  # also of the longest wait
UPLOAD_GOAL: Final = at_most(1.3)
CHANGE_GOAL_S: Final = at_most(5)
CHANGED: Final = 1000  # photos
WARM_VISITS: Final = 3  # of each page by the deputy, an admin with little history
UPLOAD_TAIL_S: Final = 0.1  # for the commit and the search index
OLD_SESSIONS: Final = f"accounts.admin_session_s={3 * kept_data.AGE_MAX_S}"  # as long as the data are kept
PROBE: Final = Visit(Page("health", "/healthz", b"", is_json=True), "", request("GET", "/healthz", []))

_ALBUMS, _TILE, _PHOTOS = b'class="album-cards"', b'class="tile', b'class="album-picks"'
MAIN_PAGES: Final = (
    HOME,
    Page("notifications", "/notifications", b"<notification-list"),
    Page("messages", "/messages", b"<talk-list"),
    Page("the photographer's profile", "/@{photographer}", _TILE),
    Page("the secretary's profile", "/@{secretary}", _TILE),
    Page("albums", "/albums", _ALBUMS),
)
_LIBRARY = b"data-photo="
LIBRARY_PAGES: Final = (
    Page("library", "/library", _LIBRARY),
    Page("library, by upload", "/library?sort=uploaded", _LIBRARY),
    Page("library, jump to a year", "/library?until={year}", _LIBRARY),
    Page("library, an early camera with a lens", "/library?camera=Camera+0&lens=85mm", _LIBRARY),
    Page("library, a rare keyword", "/library?keyword=subject+90", b"library-find"),
    Page("library, a common word", "/library?q=river", _LIBRARY),
    Page("library, a file's name", "/library?q=IMG_14.jpg", _LIBRARY),
    Page("library, in no album", "/library?in_no_album=true", b"library-find"),
)
LARGE_ALBUM: Final = Page("the full album", "/albums/{album}", b"<picture>")
PAST_EVENTS: Final = Page("past events", "/events?list=past", b"Photo walk")
CONTESTS: Final = Page("contests", "/contests", b"Water")
GROUPS: Final = Page("groups", "/groups", b"class ")
OTHER_PAGES: Final = {
    "reader": (
        LARGE_ALBUM,
        Page("the popular post", "/p/{post}", b'class="post"'),
        Page("the photographer's albums", "/@{photographer}/albums", _ALBUMS),
        Page("albums of an earlier year", "/albums?year={year}", _ALBUMS),
        Page("a profile in an earlier year", "/@{photographer}?year={year}", _TILE),
        Page("community", "/community", b'class="post"'),
        Page("a hashtag", "/tags/river", _TILE),
        EXPLORE,
        SEARCH,
        Page("that search in an earlier year", f"{SEARCH.path}&year={{year}}", _TILE),
        Page("a group", "/groups/{group}", b"class "),
        PAST_EVENTS,
        CONTESTS,
    ),
    "photographer": (
        LARGE_ALBUM,
        Page("arranging the full album", "/albums/{album}/arrange", _PHOTOS),
        Page("storage", "/settings/storage", b"own-space"),
        *LIBRARY_PAGES,
        Page("trash", "/trash", _PHOTOS),
        Page("guest links", "/settings/links", b'name="days"'),
        SEARCH,
    ),
    "secretary": (PAST_EVENTS, CONTESTS, GROUPS),
    "admin": (
        Page("overview", "/admin", b"/admin/members"),
        Page("members", "/admin/members", b"bench_"),
        Page("search for an early member", "/admin/members?q=bench_000007", b"Bench 7"),
    ),
}
Samples = dict[tuple[str, Page], list[tuple[float, float]]]  # seconds, with those of the usual home page


def measure(run: Run) -> Iterator[Row]:
    full = OldScale()
    scale = run.size(full, quick=full.divided(10, terms=10), tiny=full.divided(100, terms=3))
    data = run.folder / f"old-site-{scale.accounts}"
    kept_data.keep(data, lambda node: trio.run(old_site.generate, node, scale))
    manifest = msgspec.msgpack.decode((data / "manifest").read_bytes(), type=OldManifest)
    old = KeptSite(ROOT, run.folder / "old-site", data)
    usual = KeptSite(ROOT, folder_of(run) / "next-to-the-old-site", data_set(run))
    times: Samples = defaultdict(list)
    waits: Samples = defaultdict(list)
    with ExitStack() as stack:
        [reference] = start_sites(stack, [usual], Plan.of(run))
        for samples in (times, waits) * run.size(5, quick=3, tiny=1):
            _measure_pass(run, old, reference, manifest, samples, is_probed=samples is waits)
    for (role, page), samples in times.items():
        goal = MAIN_GOAL if page in MAIN_PAGES + LIBRARY_PAGES else OTHER_GOAL
        details = f"{_ms(samples)}; another client waits up to {_ms(waits[role, page])}"
        yield Row(
            run.benchmark, f"{role}, {page.name}: relative CPU time", "×", _ratio(samples), goal, details
        )
    (role, page), longest = max(waits.items(), key=lambda entry: _ratio(entry[1]))
    details = f"{_ms(longest)}, during {page.name} ({role})"
    yield Row(
        run.benchmark,
        "the longest wait of another client, relative",
        "×",
        _ratio(longest),
        OTHER_GOAL,
        details,
    )
    usual_ms = 1000 * statistics.median(usual_s for samples in times.values() for _, usual_s in samples)
    yield Row(run.benchmark, "the reference: CPU time of a first home page on the usual site", "ms", usual_ms)
    with old.running() as [node]:
        yield _upload_row(run, node, manifest)
        yield from _change_rows(run, node, manifest)


def _measure_pass(
    run: Run,
    old: KeptSite,
    reference: MeteredSite,
    manifest: OldManifest,
    samples: Samples,
    *,
    is_probed: bool,
) -> None:
    plan = Plan.of(run)
    names = {role: member.username for role, member in manifest.staff.items()}
    names |= manifest.ids | {"year": datetime.now(UTC).year - 5}
    small = {"album": manifest.ids["small_album"], "post": manifest.posts[0].post}
    with ExitStack() as stack:
        [site] = start_sites(stack, [old], plan, [OLD_SESSIONS])
        [node] = site.nodes
        ports = node.port, reference.nodes[0].port
        browsers, usual = (stack.enter_context(closing(Browsers(port))) for port in ports)
        pages = dict.fromkeys(page for own in (MAIN_PAGES, *OTHER_PAGES.values()) for page in own)
        warming = [
            _visit(node, manifest.staff["deputy"], page._replace(content=b""), names | small)
            for page in pages
        ]
        browsers.send(warming * WARM_VISITS + site.visits(HOME, plan.warm_visits))
        usual.send(reference.visits(HOME, plan.warm_visits))
        for role, other_pages in OTHER_PAGES.items():
            usual_s = reference.turn(usual, reference.visits(HOME, plan.turn_visits)).cpu_s
            for page in (*MAIN_PAGES, *other_pages):
                visit = _visit(node, manifest.staff.get(role) or site.visitors.unused.pop(), page, names)
                seconds = (
                    _longest_wait_s(browsers, node.port, visit)
                    if is_probed
                    else site.turn(browsers, [visit]).cpu_s
                )
                samples[role, page].append((seconds, usual_s))


def _visit(node: CliNode, member: Member, page: Page, names: Mapping[str, object]) -> Visit:
    return visit_of(page, page.path.format_map(names), member, *single_node.tokens(node.data, [member]))


def _longest_wait_s(browsers: Browsers, port: int, visit: Visit) -> float:
    connected, answered = threading.Event(), threading.Event()

    def probe() -> float:
        with closing(Browsers(port)) as prober:  # A connection with TLS belongs to one thread.
            prober.send([PROBE])
            connected.set()
            waits_s = prober.send([PROBE])
            while not answered.is_set():
                waits_s += prober.send([PROBE])
            return max(waits_s)

    with ThreadPoolExecutor(1) as thread:
        probing = thread.submit(probe)
        try:
            connected.wait(RESPONSE_TIMEOUT_S)
            browsers.send([visit])
        finally:
            answered.set()
        return probing.result()


def _upload_row(run: Run, node: CliNode, manifest: OldManifest) -> Row:
    """Counts the node without its workers, whose time depends only on the photo."""
    member, posts, picture = manifest.staff["photographer"], list[str](), photograph_of(20_000, (96, 64))

    def upload_s(album: object) -> float:
        before, form = cpu_seconds([node.pid]), {"batch": "card", "index": len(posts)}
        files = {"photo": numbered(picture, len(posts))}
        photo = api(member, "POST", f"/albums/{album}/uploads", data=form, files=files)
        time.sleep(UPLOAD_TAIL_S)
        posts.append(photo["post_id"])
        return cpu_seconds([node.pid]) - before

    with closing(Api(node)) as api:
        empty = api(member, "POST", "/albums", json={"title": "Empty"})["id"]
        samples = [(upload_s(manifest.ids["album"]), upload_s(empty)) for _ in range(run.size(25, quick=10))]
        for path in (*(f"/posts/{post}" for post in posts), f"/albums/{empty}"):  # The site is kept.
            api(member, "DELETE", path)
    what = "an upload to the full album: CPU time relative to one to an empty album"
    return Row(run.benchmark, what, "×", _ratio(samples), UPLOAD_GOAL, _ms(samples))


def _change_rows(run: Run, node: CliNode, manifest: OldManifest) -> Iterator[Row]:
    """Times the preview and the change of photos from all years."""
    member = manifest.staff["photographer"]
    with closing(Api(node)) as api:
        media, cursor = list[str](), dict[str, str]()
        while not media or cursor["cursor"]:
            page = api(member, "GET", "/library/ids", params={"lens": "85mm", **cursor})
            media, cursor = media + page["media_ids"], {"cursor": page["next_cursor"]}
        media = media[:: max(1, len(media) // CHANGED)][:CHANGED]
        album = api(member, "POST", "/albums", json={"title": "Chosen", "audience": "me"})["id"]
        changes = {
            "caption": {"caption": f"Chosen at {time.time()}"},
            "keywords": {"keywords": ["chosen", str(time.time())]},
            "shift": {"shift_s": 1},
            "add_to_album": {"album_id": album},
            "trash": {},
        }
        for action, values in changes.items():
            body, start = {"media_ids": media, "action": action, **values}, time.perf_counter()
            api(member, "POST", "/library/preview", json=body)
            answer = api(member, "POST", "/library/change", json=body)
            what = f"library: preview and `{action}` of {len(media):,} photos"
            took_s, details = time.perf_counter() - start, f"{answer['failed']} refused"
            yield Row(run.benchmark, what, "s", took_s, CHANGE_GOAL_S, details)
        for start in range(0, len(posts := answer["post_ids"]), CHANGED):  # The site is kept.
            api(member, "POST", "/trash/restore", json={"post_ids": posts[start : start + CHANGED]})
        api(member, "DELETE", f"/albums/{album}")


def _ratio(samples: list[tuple[float, float]]) -> float:
    return statistics.median(seconds / usual_s for seconds, usual_s in samples)


def _ms(samples: list[tuple[float, float]]) -> str:
    return with_unit(1000 * statistics.median(seconds for seconds, _ in samples), "ms")
