"""What clients, scripts, operators and dashboards may rely on, read from a running program from outside.

    python -m tests.upgrade.interfaces

adds that of the latest release to `tests/fixtures/interfaces-1.txt`, a line each: routes with their fields,
schemas and problem codes, commands with their options, settings, and metrics with their labels.
`test_interfaces.py` looks for each line in the current program.
"""

import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import httpx

from tests.crash.node_process import ROOT, NodeProcess
from tests.upgrade.releases import LEVELS, unpacked

REFERENCE = "#/components/schemas/"
RECORDED = ROOT / "tests" / "fixtures" / "interfaces-1.txt"


def interfaces(root, folder):
    """The lines of the program in the source tree `root`; `folder` is for a node's data."""
    lines = {*commands(root), *settings(root)}
    with NodeProcess(folder / "node", root=root) as node, httpx.Client(trust_env=False, timeout=60) as client:
        document = client.get(f"{node.url}/openapi.json").json()
        client.post(f"{node.url}/v1/users", json={"username": "ada", "password": "correct horse battery"})
        token = (node.data / "keys" / "admin.token").read_text().strip()
        page = client.get(f"{node.admin_url}/metrics", headers={"Authorization": f"Bearer {token}"}).text
    return lines | set(routes(document)) | set(metrics(page))


# --- routes --------------------------------------------------------------------------------------------
def routes(document):
    schemas = document["components"]["schemas"]
    for path, methods in document["paths"].items():
        template = re.sub(r"\{[^}]*\}", "{}", path)
        for method, operation in methods.items():
            name = f"route {method.upper()} {template}"
            yield name
            for parameter in operation.get("parameters", ()):
                if parameter["in"] != "path":
                    yield f"{name} takes {parameter['in']} {parameter['name']}"
            for kind, content in operation.get("requestBody", {}).get("content", {}).items():
                yield f"{name} takes {kind}"
                for field in fields(content.get("schema", {}), schemas):
                    yield f"{name} takes {field}"
            for status, answer in operation["responses"].items():
                if status < "400":
                    for content in answer.get("content", {}).values():
                        for field in fields(content.get("schema", {}), schemas):
                            yield f"{name} answers {status} {field}"
    for schema in schemas:
        if "." not in schema:  # otherwise the name contains a Python module, which is internal
            yield f"schema {schema}"
    for code in schemas["Problem"]["properties"]["code"]["enum"]:
        yield f"problem {code}"


def fields(schema, schemas, inside=""):
    """The dotted names of all fields, with `[]` for those of list items."""
    if isinstance(schema, bool):  # whether there may be anything else
        return
    if reference := schema.get("$ref"):
        schema = schemas[reference.removeprefix(REFERENCE)]
    for kind in schema.get("anyOf", ()):
        yield from fields(kind, schemas, inside)
    if "items" in schema:
        yield from fields(schema["items"], schemas, f"{inside}[]")
    for name, value in schema.get("properties", {}).items():
        dotted = f"{inside}.{name}" if inside else name
        yield dotted
        yield from fields(value, schemas, dotted)


# --- commands and settings -----------------------------------------------------------------------------
DESCRIBE = """
import click, json
from cli.main import main
print(json.dumps(main.to_info_dict(click.Context(main)), default=str))
"""


def ran(root, *words):
    run = subprocess.run([sys.executable, *words], cwd=root, capture_output=True, text=True, check=True)
    return json.loads(run.stdout)


def commands(root):
    yield from options("heliograph", ran(root, "-c", DESCRIBE))


def options(name, command):
    yield f"command {name}"
    for parameter in command["params"]:
        for written in (*parameter["opts"], *parameter["secondary_opts"]):
            yield f"command {name} {written}"
    for below, described in command.get("commands", {}).items():
        yield from options(f"{name} {below}", described)


def settings(root):
    for setting in ran(root, "-m", "tests.crash.heliograph", "config", "show", "--json"):
        yield f"setting {setting['key']}"


# --- metrics -------------------------------------------------------------------------------------------
def metrics(page):
    for line in page.splitlines():
        if sample := re.match(r"([a-z_]+)(?:\{(.*)\})? ", line):
            labels = re.findall(r'(\w+)="', sample[2] or "")
            yield f"metric {sample[1]} {' '.join(sorted(labels))}".strip()
        elif declared := re.match(r"# TYPE (\w+) (\w+)", line):  # also of metrics without a sample yet
            yield f"metric {declared[1]} is a {declared[2]}"


def record_latest_release():
    """Earlier releases are not run again, because they need the libraries of their time."""
    *_, release = LEVELS
    with tempfile.TemporaryDirectory() as folder:
        lines = interfaces(unpacked(release, Path(folder, "release")), Path(folder))
    lines.update(RECORDED.read_text().splitlines())
    RECORDED.write_text("".join(f"{line}\n" for line in sorted(lines)))


if __name__ == "__main__":
    record_latest_release()
