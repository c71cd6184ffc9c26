"""`heliograph setup`: collects answers, shows the changes, makes them, and checks the running site."""

import os
import re
import shlex
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, BinaryIO, Final

import click
import msgspec

from cli.client.admin_client import DATA, Target, admin
from cli.client.confirmation import confirm
from cli.client.installed_service import CONFIG, ROOT_VARIABLE, UNIT, USUAL_DATA, service_data
from cli.client.output import (
    FAILED,
    UNREACHABLE,
    USAGE,
    Failure,
    called,
    fail,
    json_option,
    note,
    print_json,
    printable,
)
from cli.operator.doctor import described, examine
from cli.operator.setup import systemd
from cli.operator.setup.changes import Change, File, Folder, Handover
from cli.operator.setup.membership import Admission, admission_for, ask_address, needs_founding
from cli.operator.setup.questions import Interview, absolute
from cli.operator.setup.recipients import require_named_secrets
from cli.operator.setup.settings_file import SettingsFile
from cli.operator.setup.systemd import NAME, User
from cli.operator.setup.trials import keep_earlier_passphrase, try_secrets
from node.operations.maintenance.diagnosis import ORDERING, Finding
from node.runtime.listeners import expected_url, files_needed
from node.runtime.settings_sources import named_files
from node.runtime.text_input import NotText, decode
from storage import presence
from storage.missing_disks import listed_but_unmounted, probably_unmounted

SITE: Final = "/v1/admin/site"
CLUSTER_INIT: Final = "/v1/admin/cluster/init"
DATA_SETTING: Final = "storage.data"
POLL_S: Final = 0.5
LOG: Final = f"`journalctl -u {NAME} -n 20` shows its log"
FAILURE_GRACE_S: Final = 10.0  # in which the node or the CA may overcome a failure by itself
REACHABLE: Final = ("node", "certificate", "address")  # the checks without which nobody can use the site


@dataclass(frozen=True)
class Places:
    """Where the settings, the secrets and, unless another folder is chosen, the data are."""

    config: Path
    secrets: Path
    usual_data: Path
    service_data: Path | None = None

    @classmethod
    def of(cls, root: Path) -> Places:
        if root == Path("/") and not systemd.is_root():
            return cls(absolute("heliograph.toml"), absolute("heliograph-secrets"), absolute(DATA))
        return cls(root / CONFIG, root / "etc/heliograph", root / USUAL_DATA, service_data(root))


class Result(msgspec.Struct):
    """The output of `--json`."""

    config: str
    data: str
    command: list[str]
    changes: list[str]
    service: bool
    applied: bool = False
    url: str = ""
    setup_url: str = ""
    backup_passphrase: str = ""
    findings: list[Finding] = []


@click.command()
@click.option("--domain", help="The site's name in the DNS, for HTTPS; `none` serves only this machine.")
@click.option("--agree-terms", is_flag=True, help="Accept the certificate authority's terms of service.")
@click.option("--name", help="The site's name.")
@click.option("--data", metavar="FOLDER", help="The data directory. Default: /var/lib/heliograph.")
@click.option("--mail-server", metavar="HOST:PORT", help="The SMTP server; `none` sends no mails.")
@click.option("--mail-user", help="The user name at the mail server.")
@click.option("--mail-sender", metavar="ADDRESS", help="The address from which mails come.")
@click.option(
    "--mail-password-file", type=click.File("rb"), help="A file with the password (- for standard input)."
)
@click.option(
    "--backups",
    metavar="DESTINATION",
    help="The folder or the bucket's URL for automatic backups; `none` makes none.",
)
@click.option(
    "--backup-key-file", help="A file with the id of that bucket's key and its secret, one per line."
)
@click.option("--backup-region", help="That bucket's region.")
@click.option(
    "--backup-passphrase-file",
    type=click.File("rb"),
    help="A file with their passphrase. Default: one is generated and shown once.",
)
@click.option("--found", is_flag=True, help="Make this site, new or not, the first node of a cluster.")
@click.option("--join", is_flag=True, help="Join a cluster. Asks for the token of `cluster invite`.")
@click.option(
    "--join-file", type=click.File("rb"), help="Like --join, with the token in a file (- for standard input)."
)
@click.option(
    "--cluster",
    metavar="HOST[:PORT]",
    help="The address at which other nodes reach this machine. Default port: 8002.",
)
@click.option(
    "--set", "flags", metavar="KEY=VALUE", multiple=True, help="Any other setting. Repeat for more."
)
@click.option(
    "--yes",
    "-y",
    is_flag=True,
    help="Ask only for missing secrets. Settings without an option stay as they are.",
)
@click.option("--no-trials", is_flag=True, help="Write secrets without trying them at their servers first.")
@click.option("--dry-run", is_flag=True, help="Only show the changes.")
@click.option(
    "--wait",
    metavar="SECONDS",
    type=click.FloatRange(min=0),
    default=90,
    show_default=True,
    help="How long to wait for the node, and then for its certificate.",
)
@click.option(
    "--root",
    type=click.Path(path_type=Path, file_okay=False),
    default="/",
    envvar=ROOT_VARIABLE,
    help=f"For trials: use etc and var below this folder. Other commands follow ${ROOT_VARIABLE}.",
)
@json_option
def setup(
    domain: str | None,
    agree_terms: bool,
    name: str | None,
    data: str | None,
    mail_server: str | None,
    mail_user: str | None,
    mail_sender: str | None,
    mail_password_file: BinaryIO | None,
    backups: str | None,
    backup_key_file: str | None,
    backup_region: str | None,
    backup_passphrase_file: BinaryIO | None,
    found: bool,
    join: bool,
    join_file: BinaryIO | None,
    cluster: str | None,
    flags: tuple[str, ...],
    yes: bool,
    no_trials: bool,
    dry_run: bool,
    wait: float,
    root: Path,
    as_json: bool,
) -> None:
    """Set up a public site on this server.

    Asks what the options leave open, shows the changes, writes /etc/heliograph.toml, starts the systemd
    service, checks it, and prints the first admin's link. Run it again to change an answer. Without root or
    systemd, it writes the settings and prints the command that runs the node.

    For a cluster, run it with --found on the first machine, and with --join on the others.

    Exits with 1 if the site cannot be reached afterwards.
    """
    if not (yes or dry_run or sys.stdin.isatty()):
        raise click.UsageError("there is no terminal for the questions; give options and --yes")
    join = join or join_file is not None
    if found and join:
        raise click.UsageError("give --found on the first machine, and --join only on the others")
    root = absolute(root)
    places = Places.of(root)
    if obstacle := systemd.obstacle():
        note(f"No service is installed, because {obstacle}.")
    try:
        file = SettingsFile(places.config)
        file.set_flags(flags)
        interview = Interview(file, places.secrets, is_interactive=not yes and sys.stdin.isatty())
        interview.domain(domain)
        old_folder = places.service_data or absolute(str(file.earlier(DATA_SETTING) or places.usual_data))
        old_name = _site_name(old_folder)
        if name is None and join:  # The cluster has a name already.
            name = old_name
        name = interview.answer("Name of the site", name, old_name)
        folder = _data_folder(interview, data, places)
        if found or join or cluster is not None:
            ask_address(interview, cluster)
        admission = admission_for(folder, join_file, file) if join else None
        found = found and needs_founding(folder)
        interview.mail(mail_server, mail_user, mail_sender, mail_password_file)
        interview.backups(backups, backup_passphrase_file, backup_key_file, backup_region)
        file.set_default("accounts.admin_first", True)
        require_named_secrets(file, interview.secrets)
        _require_files(interview)
        interview.terms(agree_terms, dry_run)
        if not no_trials:
            try_secrets(interview, is_dry=dry_run)
        keep_earlier_passphrase(interview)

        command = [*systemd.program(), "node", "run", "--data", str(folder), "--config", str(file.path)]
        user = None if obstacle else systemd.find_user(root)
        pending = _pending(interview, folder, command, root, user, has_service=not obstacle)
        if admission:  # It precedes the unit, which would start a site of its own without it.
            folders = {item: change for item, change in pending.items() if isinstance(item, Folder)}
            pending = folders | {admission: f"join the cluster of {admission.inviter}"} | pending
        changes = list(pending.values())
        if not obstacle and not user:
            changes.insert(0, f"create the user {NAME}")
        needs_restart = bool(changes)
        new_name = name if name != old_name else None
        if not obstacle:
            changes += _service_changes(new_name, needs_restart=needs_restart, found=found)
        result = Result(str(file.path), str(folder), command, changes, service=not obstacle)
        for line in "\n".join(changes or ["Nothing to change."]).split("\n"):
            note(line)
        if folder != old_folder and presence.exists(old_folder / "node.json"):
            note(f"The site's data stays in {old_folder}. To keep the site, move it to {folder} first.")
        if not (join or presence.exists(folder / "node.json")):
            note(f"{folder} has no data, so a new, empty site starts there.")
            is_chosen = data or DATA_SETTING in file.named
            if not is_chosen and _had_site(file, folder, places, has_service=not obstacle):
                _confirm_empty_site(interview, folder, is_dry=dry_run)
        if dry_run:
            note("This was a dry run: nothing was changed.")
        else:
            confirm("Make these changes?", yes or not changes)
            if needs_restart:
                _apply(
                    list(pending), None if obstacle else root, user, interview.new_passphrase, result, as_json
                )
            result.applied = True
    except OSError as error:
        fail(f"{error.filename or 'a file cannot be written'}: {error.strerror}")
    try:
        if result.applied and obstacle:
            _print_commands(result, new_name or "", as_json, found=found)
        elif result.applied:
            _start(result, new_name, wait, as_json, found=found)
    finally:
        if as_json:  # Also after a failure, because it may have the new passphrase.
            print_json(result)
    if _is_unreachable(result.findings):
        raise SystemExit(FAILED)


def _service_changes(new_name: str | None, *, needs_restart: bool, found: bool) -> list[str]:
    """Describe the steps that follow the writing of the files."""
    changes = []
    if needs_restart:
        changes.append(f"{'restart' if systemd.is_active() else 'enable and start'} the service {NAME}")
    if new_name is not None:
        changes.append(f'name the site "{new_name}"')
    if found:
        changes.append("found a cluster, with this node as its first member")
    return changes


def _data_folder(interview: Interview, given: str | None, places: Places) -> Path:
    """Ask for the data directory. The settings keep an unusual one, because a move leaves the unit behind."""
    current = str(interview.file[DATA_SETTING] or places.service_data or places.usual_data)
    folder = absolute(interview.answer("Folder for the data", given, current) or current)
    interview.file[DATA_SETTING] = "" if folder == places.usual_data else str(folder)
    return folder


def _had_site(file: SettingsFile, folder: Path, places: Places, *, has_service: bool) -> bool:
    """Return whether the settings are probably those of an existing site, although `folder` has none."""
    has_backups = (backups := file.earlier("backup.destination")) and os.path.exists(f"{backups}/keys.json")
    if has_service and has_backups:
        return True
    # An earlier run on this machine may have made the folder, without a start of the node since.
    is_prepared = presence.exists(folder) and (folder == places.service_data or not has_service)
    return file.had("accounts.admin_first") and not is_prepared  # every run writes that setting


def _confirm_empty_site(interview: Interview, folder: Path, *, is_dry: bool) -> None:
    problem = (
        f"{interview.file.path} has the settings of an existing site, but its data is not in {folder}. "
        "Copy or restore it there, or name its folder with --data"
    )
    if not (interview.is_interactive or is_dry):
        fail(f"{problem}. For a new, empty site, add --data {shlex.quote(str(folder))}", USAGE)
    note(f"warning: {problem}")
    if not is_dry:
        click.confirm("Start a new, empty site?", abort=True, err=True)


def _require_files(interview: Interview) -> None:
    """Exit if a file that the node reads is missing."""
    for key, named in named_files(interview.file.checked()).items():
        path = absolute(named)
        if path not in interview.secrets and not presence.is_file(path):
            fail(f"{key}: {path} is not a file", USAGE)
        interview.file[key] = str(path)  # The service has another working directory.


def _site_name(data: Path) -> str:
    """Return the name of the running site; empty if there is none."""
    try:
        with admin(Target(data, None, None)) as client:
            return str(client.get(SITE, dict)["name"])
    except Failure:
        return ""


def _pending(
    interview: Interview, data: Path, command: list[str], root: Path, user: User | None, *, has_service: bool
) -> dict[Change | Admission, str]:
    """Return what must be made, and a description of each change."""
    file, settings = interview.file, interview.file.checked()
    backup = settings.backup
    folders = {"--data": Folder(data, "node.json")}
    if backup.destination.startswith("/"):
        if Path(backup.destination).is_relative_to(data):
            fail("backups in the data directory would be lost with it; choose another folder", USAGE)
        folders["backup.destination"] = Folder(Path(backup.destination), "keys.json")
    if backup.trial_folder:
        folders["backup.trial_folder"] = Folder(Path(backup.trial_folder), "")
    wanted: list[Change] = [
        *(folder for key, folder in folders.items() if _has_disk(key, folder.path, file, data, root)),
        *(
            File(path, text, 0o600, _text_of(path), is_secret=True)
            for path, text in interview.secrets.items()
        ),
        File(file.path, file.text, 0o640, file.before),
    ]
    if has_service:
        inputs = named_files(settings)
        handed = _handed_over(interview, inputs, user)
        for path in (*systemd.program_folders(), *inputs.values()):
            systemd.require_access(path, user, only_parents=path in interview.secrets, granted=handed)
        for item in wanted:
            systemd.require_access(item.path, user, only_parents=True, granted=handed)
        files = {*inputs.values(), *(path.resolve() for path in inputs.values())}
        writable = [folder.path for folder in folders.values()]
        readable = sorted({*systemd.program_folders(), file.path, *files})
        unit = systemd.unit(command, writable, readable, {*writable, *files} - {data}, files_needed(settings))
        summary = "\n".join(f"+{line}" for line in re.findall(r"^(?:ExecStart|\w+Paths)=.*", unit, re.M))
        wanted += [
            *map(Handover, handed),
            File(root / UNIT, unit, 0o644, _text_of(root / UNIT), summary=summary),
        ]
    owner = user or (systemd.NOBODY_YET if has_service else None)
    return {item: change for item in wanted if (change := item.difference(owner))}


def _has_disk(key: str, folder: Path, file: SettingsFile, data: Path, root: Path) -> bool:
    """Return False for a folder of an earlier run whose disk is not mounted now. Exits if it is the data
    directory, which would become an empty site, or if it is new."""
    if unit := _text_of(root / UNIT):
        is_known = folder in systemd.writable_paths(unit)
    else:
        is_known = folder != data and file[key] == file.earlier(key) and presence.exists(data / "node.json")
    point = (probably_unmounted if is_known else listed_but_unmounted)(folder, root / "etc/fstab")
    if point is None:
        return True
    problem = f"{key}: no disk is mounted at {point}. Mount it"
    if not listed_but_unmounted(folder, root / "etc/fstab"):
        problem += f"; or, if none belongs there, create {folder} and run setup again"
    if folder == data or not is_known:
        fail(problem, USAGE)
    note(f"warning: {problem}")
    return False


def _handed_over(interview: Interview, inputs: dict[str, Path], user: User | None) -> list[Path]:
    """Return what the service is given in the folder of secrets: the secrets that the settings name, and
    other files and folders that it could not read."""
    paths, folder = set(), interview.secrets_folder
    for key, path in inputs.items():
        if not path.is_relative_to(folder):
            continue
        barriers = systemd.barriers(path, user)
        paths |= {step for step in barriers if step.resolve().is_relative_to(folder.resolve())}
        if key.endswith("_file"):
            paths.add(path)
    return sorted(paths - set(interview.secrets))


def _text_of(path: Path) -> str:
    try:
        return decode(path.read_bytes()) if presence.exists(path) else ""
    except NotText as error:
        fail(f"{path}: {error}", USAGE)


def _apply(
    items: list[Change | Admission],
    root: Path | None,
    user: User | None,
    passphrase: str,
    result: Result,
    as_json: bool,
) -> None:
    if root:
        # Stopping first means that no node runs with old settings after an interrupted run.
        if presence.exists(root / UNIT):
            systemd.systemctl("stop", NAME)
        (root / "etc").mkdir(parents=True, exist_ok=True)
        user = user or systemd.create_user(root)
    for item in items:
        item.make(user)
        if isinstance(item, File) and item.text == passphrase + "\n" and passphrase:
            result.backup_passphrase = passphrase
            if not as_json:
                click.echo(f"Passphrase of the backups: {passphrase}")
            note("Keep the backups' passphrase elsewhere too: nothing can be restored without it.")


def _print_commands(result: Result, name: str, as_json: bool, *, found: bool) -> None:
    note("This runs the node, which prints the first admin's link:")
    if not as_json:
        click.echo(printable(shlex.join(result.command)))
    if name:
        words = [called(), "site", "set", "--name", name, "--data", result.data]
        note(f"Then name the site: {shlex.join(words)}")
    if found:
        note(f"Then found the cluster: {shlex.join([called(), 'cluster', 'init', '--data', result.data])}")


def _start(result: Result, name: str | None, wait_s: float, as_json: bool, *, found: bool) -> None:
    """Start the service unless it runs, name the site, found its cluster, and report its state."""
    target = Target(Path(result.data), None, None)
    if not systemd.is_active():
        systemd.systemctl("daemon-reload")
    systemd.systemctl("enable", NAME)
    systemd.systemctl("start", NAME)
    site = _wait_for_site(target, wait_s)
    if name is not None:
        with admin(target) as client:
            client.post(SITE, dict, {"name": name})
    if found:
        with admin(target) as client:
            client.post(CLUSTER_INIT, dict)
        note(f"`{called()} cluster invite` prints a token for `{called()} setup --join` on another machine.")
    settings = SettingsFile(Path(result.config)).checked()
    deadline = time.monotonic() + (wait_s if settings.acme.domain else 0)
    findings = examine(target)
    if _is_unreachable(findings) and settings.acme.domain:
        note(f"Waiting up to {wait_s:.0f} s for the certificate…")
    hopeful_until = time.monotonic() + FAILURE_GRACE_S
    while _is_unreachable(findings) and time.monotonic() < min(deadline, hopeful_until):
        time.sleep(POLL_S * 4)
        findings = examine(target)
        if any(finding.advice == ORDERING for finding in findings):
            hopeful_until = time.monotonic() + FAILURE_GRACE_S
    result.findings = [finding for finding in findings if finding.check != "admin"]
    result.url = expected_url(settings, is_container=False)
    result.setup_url = site.get("setup_url", "")
    problems = [finding for finding in result.findings if not finding.ok]
    for problem in problems:
        note(described(problem))
    note(f"`{called()} doctor` found {len(problems) or 'no'} problem{'s' * (len(problems) != 1)}.")
    if not as_json:
        state = "cannot be reached yet" if _is_unreachable(findings) else "runs"
        click.echo(printable(f"The site {state} at {result.url}"))
        if result.setup_url:
            click.echo(printable(f"Create the first admin at {result.setup_url}"))


def _wait_for_site(target: Target, wait_s: float) -> dict[str, Any]:
    deadline = time.monotonic() + wait_s
    while True:
        try:
            with admin(target) as client:
                return client.get(SITE, dict)
        except Failure as failure:
            if not systemd.is_active():
                fail(f"the node has stopped; {LOG}\n{systemd.last_error()}".strip())
            if time.monotonic() > deadline:
                fail(f"the node is not ready after {wait_s:.0f} s: {failure.message}; {LOG}", UNREACHABLE)
        time.sleep(POLL_S)


def _is_unreachable(findings: list[Finding]) -> bool:
    return any(not finding.ok and finding.check in REACHABLE for finding in findings)
