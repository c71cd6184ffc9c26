"""Calculates the machines and the traffic of docs/developers/cells.md; pure.

Cells are not built. The constants here are assumptions, and `bench.capacity` supplies the measured costs.
"""

from math import ceil
from typing import Final, NamedTuple

from storage.ids import PARTITION_BITS, SEQUENCE_BITS

PEOPLE: Final = 500_000_000  # a day
CELL_NODES: Final = 24
FOLLOWS: Final = 150  # of a person, and as many followers; their homes are random
HOPS: Final = 3  # of a message: to the own gateway, to that of the other cell, and to the holder
HOP_MS: Final = 1.0  # of CPU time at both ends, with the response
MESSAGES_PER_WRITE: Final = 2  # the command, and the message to the writer's partition
PLACE_LIKES: Final = 0.5  # Storing a place takes one log entry, and a like takes two.
MESSAGE_BYTES: Final = 300  # with the response and TLS
POST_BYTES: Final = 4000  # with its author and first comments, without pictures
SEARCH_SHARE: Final = 0.04  # of the pages
SEARCH_PAGES: Final = 3  # A search, or indexing a post, costs as much as so many home pages.
ROUTER_MS: Final = 0.1  # of CPU time for a request
SPARE_SHARE: Final = 0.1  # of the nodes
STANDBY_LAG_S: Final = 10  # above which the cluster's status warns
PAGE_POSTS: Final = 10  # of a home page; each is fetched from its cell

FAMOUS_FOLLOWERS: Final = 100_000_000
RUSH_S: Final = 600  # after a famous account's post …
RUSH_READERS, RUSH_LIKERS = 0.1, 0.02  # … in which these shares of its followers read and like it
LEASE_S: Final = 2  # for which a cell shows its copy of such a post
COUNT_INTERVAL_S: Final = 10  # between two reports of a cell's likes

SPARE_ID_BITS: Final = PARTITION_BITS - 8  # A cluster has 256 partitions.
KEPT_SEQUENCE_BITS: Final = 3
CELLS_MAX: Final = 1 + (2**SPARE_ID_BITS - 1) * 2 ** (SEQUENCE_BITS - KEPT_SEQUENCE_BITS)


class Demand(NamedTuple):
    """The requests of all people in a second at the peak."""

    writes: float
    pages: float
    photos: float


class Costs(NamedTuple):
    """Milliseconds of one core."""

    like_ms: float  # of all nodes of a cell together
    page_ms: float  # the same
    lone_like_ms: float  # on a single node; no leader of a cluster is faster
    photo_ms: float
    usable_ms: float  # in each second
    hop_ms: float = HOP_MS


class Traffic(NamedTuple):
    """Messages between cells in a second, each with its response."""

    feeds: float
    posts: float
    writes: float
    search: float


class Figure(NamedTuple):
    what: str
    value: float  # An int is exact, and a float is rounded.
    unit: str = ""


def reached_cells(cells: int) -> float:
    """Return how many other cells are home to somebody among FOLLOWS people."""
    return (cells - 1) * (1 - (1 - 1 / cells) ** FOLLOWS)


def traffic(demand: Demand, cells: int, *, pushes: bool = True) -> Traffic:
    """`pushes`: each post goes to its followers' cells. Otherwise each page asks its authors' cells."""
    remote_share = 1 - 1 / cells
    return Traffic(
        feeds=(demand.photos if pushes else demand.pages) * reached_cells(cells),
        posts=demand.pages * PAGE_POSTS * remote_share,
        writes=demand.writes * MESSAGES_PER_WRITE * remote_share,
        search=demand.pages * SEARCH_SHARE + demand.photos,
    )


def _own_ms(demand: Demand, costs: Costs) -> float:
    return demand.writes * costs.like_ms + demand.pages * costs.page_ms


def count_cells(demand: Demand, costs: Costs, *, pushes: bool = True) -> int:
    """Return the fewest cells that carry the demand and their own traffic, which grows with their number."""
    cells = 1
    while True:
        messages = traffic(demand, cells, pushes=pushes)
        places_ms = messages.feeds * PLACE_LIKES * costs.like_ms if pushes else 0
        busy_ms = _own_ms(demand, costs) + places_ms + sum(messages) * HOPS * costs.hop_ms
        needed = ceil(busy_ms / costs.usable_ms / CELL_NODES)
        if needed <= cells:
            return cells
        cells = needed


def _machines(demand: Demand, costs: Costs, cells: int) -> list[Figure]:
    def cores(busy_ms: float) -> float:
        return busy_ms / costs.usable_ms

    nodes = cells * CELL_NODES
    messages = traffic(demand, cells)
    search_ms = messages.search * SEARCH_PAGES * costs.page_ms
    return [
        Figure(f"cells of {CELL_NODES} nodes, besides the directory; ids allow {CELLS_MAX:,}", cells),
        Figure("people in a cell", PEOPLE / cells),
        Figure("writes a second of which each node is notified", (demand.writes + messages.feeds) / cells),
        Figure("nodes, with one core each", nodes),
        Figure("… of them for work between cells", nodes - cores(_own_ms(demand, costs))),
        Figure(
            f"nodes if a message's {HOPS} hops cost {2 * costs.hop_ms:g} ms each, not {costs.hop_ms:g} ms",
            float(CELL_NODES * count_cells(demand, costs._replace(hop_ms=2 * costs.hop_ms))),
        ),
        Figure(f"spare nodes, {SPARE_SHARE * 100:g} %", nodes * SPARE_SHARE),
        Figure("standbys", cells),
        Figure("cores for photo workers", cores(demand.photos * costs.photo_ms)),
        Figure("cores for search", cores(search_ms)),
        Figure("cores for routers", cores((demand.pages + demand.writes) * ROUTER_MS)),
        Figure("messages between cells, a second", sum(messages)),
        Figure("… their bytes", sum(messages) * MESSAGE_BYTES + messages.posts * POST_BYTES, "B/s"),
    ]


def _feeds(demand: Demand, costs: Costs, cells: int) -> list[Figure]:
    reading_cells = count_cells(demand, costs, pushes=False)
    return [
        Figure(f"other cells in which a person's {FOLLOWS} authors live", reached_cells(cells)),
        Figure("pushing places: messages a second", traffic(demand, cells).feeds),
        Figure("reading timelines: messages a second", traffic(demand, reading_cells, pushes=False).feeds),
        Figure("… times as many nodes as with pushing", reading_cells / cells),
    ]


def _famous(costs: Costs, cells: int) -> list[Figure]:
    rush = FAMOUS_FOLLOWERS / RUSH_S
    return [
        Figure(
            f"reads a second, if {RUSH_READERS * 100:g} % of {FAMOUS_FOLLOWERS:,} fans come in {RUSH_S} s",
            rush * RUSH_READERS,
        ),
        Figure(f"… at the author's cell, if each cell renews its copy every {LEASE_S} s", cells / LEASE_S),
        Figure(f"likes a second, if {RUSH_LIKERS * 100:g} % like the post", rush * RUSH_LIKERS),
        Figure("… that a single node accepts", 1000 / costs.lone_like_ms),
        Figure(
            f"counts a second, if each cell sends one every {COUNT_INTERVAL_S} s", cells / COUNT_INTERVAL_S
        ),
    ]


def _loss(demand: Demand, cells: int) -> list[Figure]:
    return [
        Figure("feed pages in other cells that lack a post", 100 * (1 - (1 - 1 / cells) ** PAGE_POSTS), "%"),
        Figure(
            f"writes lost if the standby lags by {STANDBY_LAG_S} s", demand.writes / cells * STANDBY_LAG_S
        ),
        Figure("posts lost", demand.photos / cells * STANDBY_LAG_S),
    ]


def figures(demand: Demand, costs: Costs) -> dict[str, list[Figure]]:
    """Return the tables of the page by their names."""
    cells = count_cells(demand, costs)
    return {
        "cell-machines": _machines(demand, costs, cells),
        "cell-feeds": _feeds(demand, costs, cells),
        "cell-famous": _famous(costs, cells),
        "cell-loss": _loss(demand, cells),
    }
