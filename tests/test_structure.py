"""Checks the rules of ARCHITECTURE.md for the packages of `node/`, by reading the source."""

import ast
import re
from collections import Counter
from functools import cache
from pathlib import PurePath

from node.features import FEATURES
from node.features.posts.views import PostList, PostView
from tests.landing.scripts import EXEMPT
from tests.test_layering import (
    ROOT,
    SOURCES,
    imports,
    module_path,
    named,
    nodes,
    source,
    sources,
    tree,
    with_imports,
)

# A package imports only those before it. Modules that lie next to packages are named where they belong.
ORDER = (
    *("social", "runtime", "buckets", "membership", "images", "blobs", "http", "server", "web"),
    *("features/__init__", "features/finding", "features/state_machine", "features/installation"),
    *(f"features/{feature}" for feature in FEATURES),
    *("operations/backups", "operations/maintenance", "operations/readers", "operations/admin", "operations"),
    "simulation",
)
SENDING = {"do", "execute", "propose"}
TEMPLATE_LINE_MAX = 120  # characters
# An opening tag on a line of its own, whose content begins in the same column.
FLAT_ELEMENT = re.compile(
    r"(?m)^( *)<(article|aside|details|div|dl|fieldset|figure|form|li|nav|ol|p|section|table|tr|ul)\b"
    r"[^<>]*>\n\1(?!</)\S"
)
NODE = sources("node/**/*.py")


@cache
def rank(path):
    name = path.removeprefix("node/").removesuffix(".py") + "/"
    return next((rank for rank, package in enumerate(ORDER) if name.startswith(package + "/")), len(ORDER))


def has_role(path, *roles):
    return PurePath(path).stem.rpartition("_")[2] in roles


def handlers():
    return [path for path in NODE if has_role(path, "api", "pages")]


def test_packages_import_only_those_before_them():
    wrong = [
        f"{path}:{line}: imports {module}"
        for path in NODE
        for module, line in imports(path)
        if module.startswith("node.") and rank(module_path(module)) > rank(path)
    ]
    assert not wrong, named(wrong)


def test_the_clients_of_the_cli_import_no_commands():
    wrong = [
        f"{path}:{line}: imports {module}"
        for path in sources("cli/client/*.py")
        for module, line in imports(path)
        if module.startswith("cli.") and not module.startswith("cli.client")
    ]
    assert not wrong, named(wrong)


def test_every_feature_is_listed_and_has_a_readme():
    assert {PurePath(path).parts[2] for path in sources("node/features/*/*.py")} == set(FEATURES)
    assert [name for name in FEATURES if not (ROOT / "node/features" / name / "README.md").exists()] == []


def test_packages_load_nothing_when_they_are_imported():
    inits = [path for path in NODE if path.endswith("/__init__.py") and path != "node/features/__init__.py"]
    assert [path for path in inits if len(tree(path).body) > bool(ast.get_docstring(tree(path)))] == []


def test_the_names_of_files_tell_where_routes_commands_and_tables_are():
    """The state machine finds commands and tables by these names."""
    wrong = []
    for path in sources("node/features/**/*.py", "node/operations/**/*.py"):
        text, is_state = source(path), "/state/" in path
        if bool(re.search(r"(?m)^\w+ = \w*Routes\(", text)) != has_role(path, "api", "pages"):
            wrong.append(f"{path}: routes belong in api.py or pages.py, and nothing else has these names")
        if re.search(r"(?m)^(COMMANDS|MESSAGES|WORK)\b", text) and not (
            is_state or has_role(path, "commands")
        ):
            wrong.append(f"{path}: commands belong in commands.py")
        if re.search(r"(?m)^\S.* = Table\(", text) and not (is_state or has_role(path, "commands", "rows")):
            wrong.append(f"{path}: tables belong in commands.py or rows.py")
    assert not wrong, named(wrong)


def test_handlers_views_and_reads_send_no_commands():
    wrong = [
        f"{path}:{node.lineno}: calls {node.attr}; move this to an action"
        for path in NODE
        if has_role(path, "api", "pages", "views", "reads")
        for node in nodes(path)
        if isinstance(node, ast.Attribute) and node.attr in SENDING
    ]
    assert not wrong, named(wrong)


def test_handlers_use_no_tables():
    declarations = (re.findall(r"(?m)^(\w+)\b.* = Table\(", source(path)) for path in SOURCES)
    tables = {name for names in declarations for name in names}
    wrong = [
        f"{path}:{node.lineno}: uses {name}; move this to a read"
        for path in handlers()
        for node in nodes(path)
        if isinstance(node, ast.Attribute)
        and (name := getattr(node.value, "id", None) or getattr(node.value, "attr", None)) in tables
    ]
    assert not wrong, named(wrong)


def test_only_installations_import_handlers():
    forbidden = set(handlers())
    wrong = [
        f"{path}:{line}: imports {module}; move what both need to an action, a read or a view"
        for path in NODE
        if not has_role(path, "feature") and path.count("/") > 1
        for module, line in imports(path)
        if module_path(module) in forbidden
    ]
    assert not wrong, named(wrong)


def test_actions_know_nothing_of_http():
    """Also through the modules that they import. Mails and archives use the translations of the web app."""
    wrong = {
        f"{path}: imports {module}, and {action} needs it"
        for action in NODE
        if has_role(action, "actions")
        for path in with_imports([action])
        if not path.startswith(("node/http/", "node/server/", "node/web/"))
        for module, _ in imports(path)
        if module.startswith(("node.http", "node.server", "node.web")) and module != "node.web.i18n"
    }
    assert not wrong, named(sorted(wrong))


def test_only_renderers_have_pieces_of_the_json_of_posts():
    renderers = {"node/features/posts/views.py", "node/features/mastodon/rendering.py"}
    keys = [f'"{name}":'.encode() for name in PostView.__struct_fields__ + PostList.__struct_fields__]
    wrong = [
        f"{path}:{node.lineno}: has {node.value}; pass a value to posts/views.py"
        for path in NODE
        if path not in renderers
        for node in nodes(path)
        if isinstance(node, ast.Constant) and isinstance(node.value, bytes)
        if any(piece in node.value for piece in (*keys, b"[%b]"))
    ]
    assert not wrong, named(wrong)


def test_one_module_reads_the_state_of_a_post_and_one_its_kind():
    """The other files that are named here write the field, or show its value."""
    readers = {
        r"\.deleting\b": {"post_states"},
        r"\bmore\.hidden\b": {"post_states", "hiding", "detail_views"},
        r"startswith\(UPLOAD_MARK": {"post_kinds"},
    }
    wrong = [
        f"{path}: has {field[0]}; call a function of post_states.py or post_kinds.py"
        for path in NODE
        for pattern, allowed in readers.items()
        if PurePath(path).stem not in allowed and (field := re.search(pattern, source(path)))
    ]
    assert not wrong, named(wrong)


def test_the_names_of_templates_are_unique():
    counts = Counter(PurePath(path).name for path in sources("node/**/templates/*"))
    assert [name for name, count in counts.items() if count > 1] == []


def test_new_templates_are_indented_and_fit_a_screen():
    wrong = []
    for path in sorted(set(sources("node/**/templates/*.html")) - EXEMPT):
        text = source(path)
        lines = enumerate(text.splitlines(), 1)
        wrong += [f"{path}:{number}: is too long" for number, line in lines if len(line) > TEMPLATE_LINE_MAX]
        wrong += [f"{path}: indent the content of <{tag}>" for _, tag in FLAT_ELEMENT.findall(text)]
    assert not wrong, named(wrong)
