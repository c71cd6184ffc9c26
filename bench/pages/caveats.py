"""The warnings that stand next to figures: what a benchmark imitates or leaves out, and what varies."""

from typing import Final

from bench.results import Row

# Each stands above the table of its benchmark.
OF_BENCHMARKS: Final = {
    "photograph": "The photo is generated, with the grain and file size of a camera's.",
    "picture-search": "The photos' vectors are synthetic, so these rows say nothing about relevance.",
    "video": "The clips are generated.",
    "write-http": "Both sides use plain HTTP/1.1, which browsers do not.",
    "http-processes": "The client runs on the same two cores, which limits the gain.",
    "archives": "No variants are made during the import.",
    "small-box": "The machine has more than 2 GiB. The benchmark drops cached pages to imitate that limit.",
    "overload": "The client shares the cores, and cannot always send five times the rate.",
    "many-files": "Each file has 256 bytes and is in the page cache, so real photos take much longer.",
    "buckets": "The bucket is a Garage server on the same cores and disk.",
    "standby": "The standby shares two cores and a disk with its site.",
    "many-nodes": "Six nodes and their clients share two cores, so under load they mostly wait for one.",
    "distributed-rows": "All nodes share two cores.",
    "first-visits": "The idle CPU time of six nodes is subtracted, so their cheapest pages are uncertain.",
    "old-site": "Each figure is the median of five visits, and can differ by half between two runs.",
    "write-scaling": (
        "All nodes share two cores. Their clocks are slowed so that each seems to have its own, which also "
        "makes their disks and network seem faster than they are. The single node is slower next to the "
        "largest clusters, which may overstate their gain."
    ),
    "steady-state": "The four nodes have slowed clocks, and their caches may still grow at the end.",
    "replication": "Three nodes and their clients share two cores and a disk.",
    "live-events": "Streams first use memory that the node has freed, so the smallest figures are too low.",
    "topics": "Heliograph stores each record three times, and Redis once.",
    "against": (
        "A ratio varies between runs by a few percent on one node, and by more on six. So chance decides the "
        "verdict of one that is close to its goal. On six nodes, the idle CPU time that is subtracted varies "
        "by as much as a cheap repeated page costs, so ignore the ratios and verdicts of pages below 4 ms."
    ),
}
_POSTED_AGAIN: Final = "Each photo is in ten or more posts. Checking them takes over half of the time."
_STARTS: Final = "The times of starts vary twofold between runs."
# Each stands in those rows of a benchmark whose name has the text.
OF_ROWS: Final = {
    ("create-posts", "create a post"): _POSTED_AGAIN,
    ("against", "create a post"): _POSTED_AGAIN,
    ("overload", "new connections"): (
        "This is from version 1.2 on the Xeon, at 2.4 times the sustained rate. On a fast machine, "
        "the client cannot open connections fast enough to overload the node."
    ),
    ("video", "feed page p99"): "This varies tenfold between runs.",
    ("archives", "feed page p99"): "The p99 before the load varies threefold between runs.",
    ("folder-import", "photos of 12 megapixels"): "This is extrapolated, and varies by a third between runs.",
    ("folder-import", "feed page"): (
        "This varies by half between runs. A fast machine misses the goal, because its p99 is much lower "
        "before the import."
    ),
    ("folder-import", "memory"): "The machine has more than 1 GiB.",
    ("small-site", "start until"): _STARTS,
    ("small-box", "start after"): _STARTS,
    ("replication", "idle cluster"): "This can include background work that follows a start.",
    ("overload", "comments"): "This varies threefold between runs.",
    ("federation-inbox", "signed activities"): "This includes making the keys of 40 accounts.",
    ("write-scaling", "garbage collection"): "This includes waits for a core.",
    ("steady-state", "growth of memory"): (
        "This is measured with a heap for each thread; a node of this version has only one."
    ),
    ("steady-state", "garbage collection"): "This includes waits for a core.",
}


def of_row(row: Row) -> list[str]:
    return [
        caveat
        for (benchmark, text), caveat in OF_ROWS.items()
        if benchmark == row.benchmark and text in row.what
    ]
