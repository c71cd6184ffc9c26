"""Checks the architecture by reading the source: which package imports which, that no modules or folders
import each other in a circle, and that cores are pure.

    cli ▶ node ▶ cluster ▶ storage          bench ▶ all of them

A package may import everything to its right. Cores take events and `now`; they use no clocks, randomness,
threads or files, and import only other cores.
"""

import ast
import gc
import posixpath
import subprocess
import sys
from collections import defaultdict
from functools import cache
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[1]
LAYERS = ("storage", "cluster", "node", "cli", "bench")
MAY_IMPORT = {  # layer → the layers that it may import
    "storage": {"storage"},
    "cluster": {"cluster", "storage"},
    "node": {"node", "cluster", "storage"},
    "cli": {"cli", "node", "cluster", "storage"},
    "bench": set(LAYERS),
}
CLUSTER_MAY_IMPORT = {  # package or module of cluster/ → the others of cluster/ that it may import
    "beat": set(),
    "clock": set(),
    "random_bytes": set(),
    "late_imports": set(),
    "portals": {"late_imports"},
    "partition": set(),
    "raft": set(),
    "standby_status": set(),
    "network_problems": {"peers"},
    "status": {"gossip", "network_problems", "partition", "raft", "standby_status"},
    "gossip": set(),
    "tls": set(),
    "connection_errors": set(),
    "peers": {"beat", "connection_errors", "gossip", "late_imports", "portals", "raft", "tls"},
    "replication": {"beat", "clock", "gossip", "partition", "peers", "portals", "raft", "random_bytes"},
    "snapshots": {"partition", "peers", "raft"},
    "blob_replication": {"peers", "raft"},
    "members": {"partition", "raft", "status", "replication", "snapshots"},  # the last two for recovery
    "routing": {"clock", "partition", "peers", "portals", "raft", "random_bytes", "replication"},
    "row_cache": {"clock", "late_imports", "partition", "peers", "portals", "replication", "routing"},
    "simulation": {
        *(
            "beat",
            "row_cache",
            "blob_replication",
            "gossip",
            "members",
            "partition",
            "peers",
            "raft",
            "replication",
            "routing",
        ),
        "snapshots",
    },
}
CORES = (
    *(
        f"storage/{name}.py"
        for name in (
            *("ids", "keys", "entries", "entry_offsets", "records", "rows", "memory_rows", "eviction"),
            *("deferred_write", "part_list"),
        )
    ),
    "cluster/beat.py",
    "cluster/standby_status.py",
    "cluster/status.py",
    "cluster/network_problems.py",
    "cluster/peers/addresses.py",
    "cluster/partition/*.py",
    "cluster/raft/*.py",
    "cluster/gossip/*.py",
    *(
        f"cluster/replication/{name}.py"
        for name in ("applier", "leader_tasks", "log_recovery", "multiraft", "relays", "replicator")
    ),
    "cluster/replication/raft_counts.py",
    "cluster/replication/recent_outcomes.py",
    "cluster/replication/tickets.py",
    "cluster/members/holding.py",
    "cluster/routing/forwarding_state.py",
    "cluster/peers/row_messages.py",
    *(f"cluster/row_cache/{name}.py" for name in ("copies", "exactness", "history", "reading")),
    *(
        f"cluster/blob_replication/{name}.py"
        for name in ("blob_stream", "copies", "pace", "rounds", "sources", "surplus_rules")
    ),
    *(
        f"cluster/members/{name}.py"
        for name in (
            *("assignment", "clock_offsets", "failure_detector", "force_new_cluster", "layout"),
            *("layout_commands", "layout_plan", "layout_rows", "meta", "meta_rows", "next_layout"),
            *(
                "lineages",
                "move_progress",
                "move_settings",
                "rebalance",
                "reconcile",
                "rendezvous",
                "substitutes",
            ),
            "survivors",
        )
    ),
    *(f"cluster/snapshots/{name}.py" for name in ("installing", "state_stream")),
    *(
        f"cluster/peers/{name}.py"
        for name in ("errors", "frames", "hello", "invitations", "messages", "rate_limit")
    ),
)
# What apply functions and reads are made of. Everything that a core imports is a core, too.
STATE = (
    "node/social/*.py",
    "node/features/*/*commands.py",
    "node/features/*/*rows.py",
    "node/features/*/state/*.py",
)
READS = ("node/features/*/reads.py", "node/features/*/*_reads.py", "node/features/*/export.py")
OTHER_CORES = {  # folder of node/ → modules
    "blobs": "expiring_pauses prefetch_queue",
    "features/archives": "bundle downloads plan zip_format",
    "features/booking": "verification",
    "features/checks": "words",
    "features/discovery": "closeness explore popularity ranked_feed ranking reputation text trending",
    "features/feeds": "cache merge page_builder reader recent_changes reels tag_places",
    "features/imports/formats": "activity_streams instagram instagram_html pixelfed planned quotes",
    "features/kafka": "messages scram stored_batches wire",
    "features/live_events": "event_types positions post_counts recent_events social_events",
    "features/media": "derived_queue",
    "features/messages": "events",
    "features/moderation": "evidence_documents",
    "features/network_topics": "events",
    "features/notifications": "events push_news",
    "features/offload": "rules",
    "features/posts": "detail_views video_views views",
    "features/sign_up/lists": "columns decoding errors reading usernames writing",
    "features/stories": "tray",
    "features/topics": (
        "batches compaction event_text group_lag kafka_batches keyed positions segments views "
    ),
    "features/video": (
        "caption_files control_video fragments index_cache playlists recipes schedule webvtt "
    ),
    "features/webhooks": "messages schedule stream_watch",
    "http": "negotiation",
    "images": (
        "bits capture_times colour exif heif jpeg pdq photo_facts png private_data private_heif "
        "private_jpeg private_parts private_profile probe spheres webp xmp "
    ),
    "operations/admin": "cluster_view propagation ring",
    "operations/readers": "scaling",
    "runtime": "backoff byte_cache derived_values hot_rows text_encodings text_input",
    "web": "linked_text packing",
}
# Pure, but they raise errors of the HTTP edge, or know the specifications of variants, which name files.
EDGE_CORES = (
    "node/runtime/rate_limits.py",
    "node/features/sign_in/device_names.py",
    "node/runtime/cursors.py",
    "node/http/moments.py",
    "node/server/http1_parser.py",
    *(
        f"node/server/http2/{name}.py"
        for name in ("frames", "header_blocks", "request_heads", "stream_states")
    ),
    "node/features/posts/pictures.py",
)
SHELL_ONLY = {  # modules that bring in time, randomness, threads, files or the network
    *("trio", "asyncio", "outcome", "threading", "queue", "concurrent", "multiprocessing", "subprocess"),
    *("time", "random", "secrets", "uuid", "socket", "ssl", "select", "selectors", "signal", "http"),
    *("os", "io", "pathlib", "shutil", "tempfile", "glob", "mmap", "fcntl", "locale", "platform", "urllib"),
    *("lmdb", "quart", "quart_trio", "hypercorn", "httpx", "structlog", "logging", "prometheus_client"),
    *("click", "rich", "argon2", "jwt", "PIL", "pillow_heif", "sqlite3"),
}
NETWORK = {
    *("trio", "asyncio", "socket", "ssl", "select", "selectors", "http", "urllib", "httpx", "hypercorn"),
    *("quart", "quart_trio", "h2", "trio_websocket"),
}
CLOCKS = {"now", "utcnow", "today", "time", "time_ns", "monotonic", "perf_counter"}
IMPURE_CALLS = {"open", "input", "print", "id", "hash", "__import__"}
WEB = {"quart", "quart_trio", "hypercorn"}
FORBIDDEN_NAMES = {"util", "utils", "helper", "helpers", "manager", "common", "misc", "base"}


def sources(*patterns):
    found = {path.relative_to(ROOT).as_posix() for pattern in patterns for path in ROOT.glob(pattern)}
    assert found or not patterns
    return sorted(path for path in found if "__pycache__" not in path)


SOURCES = sources(*(f"{layer}/**/*.py" for layer in LAYERS))
HTTP_SERVER = sources("node/server/*.py", "node/http/files.py")
# Pure, but their results are for people, or computed by one node and then stored for all.
NOT_APPLIED = {
    "cluster/beat.py",
    "cluster/standby_status.py",
    *("cluster/status.py", "cluster/members/assignment.py", "cluster/blob_replication/pace.py"),
    *("cluster/members/substitutes.py", "cluster/members/move_progress.py"),
}


@cache
def source(path):
    return (ROOT / path).read_text()


@pytest.fixture(scope="module", autouse=True)
def short_lived_trees():
    """The trees have millions of objects and no cycles, and would slow down the garbage collector."""
    gc.disable()
    yield
    for function in (tree, nodes, statements):
        function.cache_clear()
    gc.enable()


@cache
def tree(path):
    return ast.parse(source(path), path)


@cache
def nodes(path):
    return list(ast.walk(tree(path)))


@cache
def statements(path):
    """Return the statements at any depth. Skipping expressions makes it much faster than `nodes`."""
    reached = list(tree(path).body)
    for statement in reached:
        for block in ("body", "orelse", "finalbody", "handlers", "cases"):
            reached += getattr(statement, block, ())
    return reached


@cache
def imports(path):
    return list(_imports(path))


def _imports(path):
    """Return (dotted module, line) of every import, also those inside functions. Relative imports are made
    absolute.

    `from package import name` counts as `package.name` if that is one of the project's modules.
    """
    here = path.removesuffix(".py").split("/")
    for node in statements(path):
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield alias.name, node.lineno
        elif isinstance(node, ast.ImportFrom):
            start = ".".join(here[: -node.level]) + "." if node.level else ""
            module = (start + (node.module or "")).rstrip(".")
            for alias in node.names:
                inner = f"{module}.{alias.name}"
                yield (inner if module_path(inner) else module), node.lineno


@cache
def module_path(module):
    """Return the source file of one of the project's modules, or None."""
    path = module.replace(".", "/")
    return next((name for name in (f"{path}.py", f"{path}/__init__.py") if (ROOT / name).exists()), None)


def with_imports(paths):
    """Return these source files and all that they import, directly or not."""
    reached, pending = set(), list(paths)
    while pending:
        if (path := pending.pop()) not in reached:
            reached.add(path)
            pending += filter(None, (module_path(module) for module, _ in imports(path)))
    return sorted(reached)


@cache
def cores():
    others = [f"node/{folder}/{name}.py" for folder, names in OTHER_CORES.items() for name in names.split()]
    return with_imports([*sources(*CORES, *STATE, *READS), *others])


def named(findings):
    return "\n" + "\n".join(findings)


@pytest.mark.parametrize("layer", LAYERS)
def test_layers_import_only_those_below_them(layer):
    wrong = [
        f"{path}:{line}: {layer} imports {module}"
        for path in SOURCES
        if path.startswith(layer + "/")
        for module, line in imports(path)
        if (package := module.split(".")[0]) in {*LAYERS, "tests"} and package not in MAY_IMPORT[layer]
    ]
    assert not wrong, named(wrong)


def test_packages_of_the_cluster_import_only_those_below_them():
    wrong = []
    for path in SOURCES:
        if path.startswith("cluster/") and path != "cluster/__init__.py":
            package = path.removesuffix(".py").split("/")[1]
            allowed = CLUSTER_MAY_IMPORT[package] | {package}
            wrong += [
                f"{path}:{line}: {package} imports {module}"
                for module, line in imports(path)
                if module.startswith("cluster.") and module.split(".")[1] not in allowed
            ]
    assert not wrong, named(wrong)


def import_cycles(pairs):
    """Return a cycle for each folder that has one, as the pairs (importer, imported file) that form it.

    The members of a folder are its modules and its subfolders, each with all that it contains. An import
    counts in the deepest folder that contains both files. So every cycle of modules is found, too.
    """
    folders = defaultdict(lambda: defaultdict(dict))  # folder → member → imported member → a pair
    for pair in pairs:
        folder = posixpath.commonpath(pair)
        importer, imported = (path.removeprefix(f"{folder}/").partition("/")[0] for path in pair)
        if importer != imported:
            folders[folder][importer][imported] = pair
    cycles = []
    for members in folders.values():
        try:
            TopologicalSorter(members).prepare()
        except CycleError as error:
            cycles.append([members[one][other] for one, other in pairwise(reversed(error.args[1]))])
    return cycles


def test_modules_and_folders_do_not_import_each_other_in_a_circle():
    """Imports inside functions and for type checking count too."""
    pairs = {(path, module_path(module)) for path in SOURCES for module, _ in imports(path)}
    cycles = import_cycles(sorted(pair for pair in pairs if pair[1]))
    assert not cycles, named("; ".join(map(" imports ".join, cycle)) for cycle in cycles)


@pytest.mark.parametrize(
    "circle",
    [
        [("a/one.py", "a/two.py"), ("a/two.py", "a/one.py")],
        [("a/one.py", "a/b/two.py"), ("a/b/three.py", "a/one.py")],
        [("a/b/c/one.py", "a/b/d/two.py"), ("a/b/d/e/three.py", "a/b/c/four.py")],
        [("a/one.py", "b/two.py"), ("b/three.py", "c/four.py"), ("c/five.py", "a/six.py")],
    ],
)
def test_a_circle_is_found_at_any_depth(circle):
    assert [sorted(cycle) for cycle in import_cycles(circle)] == [sorted(circle)]
    assert import_cycles(circle[1:]) == []


def test_storage_does_not_use_the_network():
    wrong = [
        f"{path}:{line}: imports {module}"
        for path in SOURCES
        if path.startswith("storage/")
        for module, line in imports(path)
        if module.split(".")[0] in NETWORK
    ]
    assert not wrong, named(wrong)


def test_only_the_shard_and_its_check_import_lmdb():
    users = {path for path in SOURCES for module, _ in imports(path) if module.split(".")[0] == "lmdb"}
    assert users - {path for path in users if path.startswith("bench/")} == {
        "storage/shard.py",
        "storage/shard_check.py",
    }


def test_only_the_http_server_and_its_adapter_import_the_web_framework():
    """Routes do not import it, so the server can be replaced without changing them."""
    wrong = [
        f"{path}:{line}: imports {module}"
        for path in SOURCES
        if path not in HTTP_SERVER
        for module, line in imports(path)
        if module.split(".")[0] in WEB
    ]
    assert not wrong, named(wrong)


def test_only_the_guarded_client_calls_urls_of_users():
    """The operator sets the URLs of the classifier and of mail tokens. Everything else that the node requests
    goes through the client that checks addresses."""
    clients = {"httpx", "httpcore", "requests", "aiohttp", "http.client", "urllib.request"}
    users = {
        path
        for path in SOURCES
        if path.startswith("node/")
        for module, _ in imports(path)
        if module in clients or module.split(".")[0] in clients
    }
    assert users == {
        "node/features/cdn/purge_client.py",
        "node/features/certificates/authority.py",  # the CA that the operator names
        "node/runtime/guarded_client.py",
        "node/features/checks/classifier.py",
        "node/features/mail/oauth.py",
    }


def test_libraries_with_telemetry_are_imported_only_where_it_is_switched_off():
    importers = {"onnxruntime": set(), "huggingface_hub": set()}
    for path in SOURCES:
        for library in importers.keys() & {module.split(".")[0] for module, _ in imports(path)}:
            importers[library].add(path)
    assert importers == {
        "onnxruntime": {"node/images/onnx_sessions.py"},
        "huggingface_hub": {"cli/operator/model_download.py"},
    }


def impurities(path):
    wrong = []
    for module, line in imports(path):
        package = module.split(".")[0]
        if package in SHELL_ONLY and module != "urllib.parse":  # only handles text
            wrong.append(f"{path}:{line}: a core imports {module}")
    for node in nodes(path):
        if not isinstance(node, ast.Call):
            continue
        called = node.func
        if isinstance(called, ast.Name) and called.id in IMPURE_CALLS:
            wrong.append(f"{path}:{node.lineno}: a core calls {called.id}()")
        if isinstance(called, ast.Attribute) and isinstance(called.value, ast.Name):
            owner = called.value.id
            if called.attr == "urandom" or (owner in {"datetime", "date", "time"} and called.attr in CLOCKS):
                wrong.append(f"{path}:{node.lineno}: a core calls {owner}.{called.attr}()")
    return wrong


def test_cores_are_pure():
    wrong = [finding for path in cores() + sources(*EDGE_CORES) for finding in impurities(path)]
    assert not wrong, named(wrong)


def floats_and_orders_of_sets(path):
    wrong = []
    for node in nodes(path):
        if isinstance(node, ast.For | ast.comprehension) and isinstance(node.iter, ast.Set | ast.SetComp):
            wrong.append(f"{path}:{node.iter.lineno}: iterates over a set")
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "float":
            wrong.append(f"{path}:{node.lineno}: makes a float")
        if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Div):
            wrong.append(f"{path}:{node.lineno}: divides into a float")
        if isinstance(node, ast.Constant) and isinstance(node.value, float):
            wrong.append(f"{path}:{node.lineno}: has a float")
    return wrong


def test_apply_functions_use_no_floats_and_no_order_of_sets():
    """Sets of bytes and strings have a different order in each process."""
    applied = {*sources(*STATE), *(path for path in cores() if path.startswith("cluster/"))} - NOT_APPLIED
    wrong = [finding for path in sorted(applied) for finding in floats_and_orders_of_sets(path)]
    assert not wrong, named(wrong)


def test_importing_the_cores_loads_no_impure_modules():
    """Checks the modules that a process really loads."""
    modules = [path.removesuffix(".py").removesuffix("/__init__").replace("/", ".") for path in cores()]
    program = f"import sys\nfor name in {modules}: __import__(name)\nprint(*sorted(sys.modules))"
    loaded = subprocess.run(
        [sys.executable, "-c", program], cwd=ROOT, capture_output=True, text=True, check=True
    ).stdout.split()
    assert not {"trio", "lmdb", "quart", "hypercorn", "structlog", "httpx", "PIL"} & set(loaded)


def test_names_and_docstrings_of_files_say_what_they_do():
    wrong = []
    for path in SOURCES + sources("tests/**/*.py"):
        if path in SOURCES and source(path).strip() and not ast.get_docstring(tree(path)):
            wrong.append(f"{path} has no docstring that says what it does and why")
        if Path(path).stem in FORBIDDEN_NAMES:
            wrong.append(f"{path}: its name does not say what it does")
    assert not wrong, named(wrong)


def test_every_package_is_installed():
    """A folder without `__init__.py` would only be missed in an installed copy."""
    assert [path for path in SOURCES if not (ROOT / path).with_name("__init__.py").exists()] == []


def test_no_caller_ignores_that_the_node_may_lag():
    """These methods return whether the rows are current. `Database.require_current` raises instead."""
    wrong = [
        f"{path}:{node.lineno}: ignores the result of {call.func.attr}"
        for path in SOURCES
        for node in statements(path)
        if isinstance(node, ast.Expr | ast.Assign) and isinstance(node.value, ast.Await)
        if isinstance(node, ast.Expr) or ast.unparse(node.targets[0]) == "_"
        if isinstance(call := node.value.value, ast.Call) and isinstance(call.func, ast.Attribute)
        if call.func.attr in ("catch_up", "confirm_everywhere") or ast.unparse(call).count("router.confirm(")
    ]
    assert not wrong, named(wrong)


def test_no_error_passes_for_a_missing_file():
    """`storage/presence.py` says why. Entries of a listing or a ZIP file hide no errors."""
    wrong = [
        f"{path}:{node.lineno}: use presence.{node.attr}"
        for path in SOURCES
        if path != "storage/presence.py" and not path.startswith("bench/")
        for node in nodes(path)
        if isinstance(node, ast.Attribute) and node.attr in ("exists", "is_file", "is_dir", "is_symlink")
        if ast.unparse(node.value) not in ("presence", "entry", "os.path", "blob_references")
    ]
    assert not wrong, named(wrong)
