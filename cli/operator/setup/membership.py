"""The part of setup that prepares a node for a cluster: its address for other nodes, and its invitation.

The invitation goes straight into the data directory, as if a join had been interrupted. The service completes
the join at its start and then deletes the token, so neither the unit nor the settings ever have it.
"""

import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

import click
import trio

from cli.client.output import USAGE, fail, note
from cli.client.secret_input import ask
from cli.operator.setup.changes import Folder
from cli.operator.setup.questions import Interview
from cli.operator.setup.settings_file import SettingsFile
from cli.operator.setup.systemd import User
from cli.operator.stopped_node import stopped_node
from cluster.clock import now_s
from cluster.peers import addresses, invitations
from node.membership import join_state
from node.runtime.listeners import WILDCARD_HOSTS
from storage.directory import cluster_file, has_identity


def ask_address(interview: Interview, given: str | None) -> None:
    """Set the address at which other nodes reach this one, and the listener for them."""
    file = interview.file
    current = file["cluster.advertise"]
    if not current and file["cluster.host"] not in WILDCARD_HOSTS:
        listener = addresses.join(file["cluster.host"], file["cluster.port"])
        current = "" if addresses.is_local(listener) else listener
    address = interview.answer("Address at which other nodes reach this machine", given, current)
    parts = re.fullmatch(r"([\w.-]+|\[[0-9a-fA-F:]+\])(?::([0-9]{1,5}))?", address)
    if not parts or (host := parts[1].strip("[]")) in WILDCARD_HOSTS:
        raise click.UsageError(
            "--cluster: give the address at which other nodes reach this machine, such as 10.0.0.1, "
            "a.example.org:8002 or [fd00::1]"
        )
    if address == current:
        return
    port = int(parts[2] or file["cluster.port"])
    file["cluster.advertise"] = addresses.join(host, port)
    if "cluster.port" not in file.named:
        file["cluster.port"] = port
    if "cluster.host" in file.named:
        return
    listening = file["cluster.host"]
    if addresses.is_local(file["cluster.advertise"]):
        file["cluster.host"] = host
    elif not listening or addresses.is_local(addresses.join(listening, port)):
        # The address may be a router's, or a name that this machine resolves to 127.0.1.1. So the node
        # listens on all addresses.
        file["cluster.host"] = ""
    elif listening != host:
        note(f"The node still listens for other nodes only on {listening}; --set cluster.host= changes that.")


def needs_founding(data: Path) -> bool:
    """Return whether the node has no cluster yet. Exits if it is still joining one."""
    with stopped_node(join_state.CannotJoin):
        state = join_state.decode_state(cluster_file(data))
    if state is not None and state.token:
        fail(
            f"the node in {data} has begun to join a cluster. Complete that with --join, or name another "
            "folder with --data",
            USAGE,
        )
    return state is None


@dataclass(frozen=True)
class Admission:
    """The data directory of a node that joins at its next start."""

    data: Path
    file: SettingsFile
    inviter: str  # its address
    token: str = field(repr=False)

    def make(self, user: User | None) -> None:
        """Exit if no node of the invitation can be reached."""
        with stopped_node(join_state.CannotJoin):
            if directory := trio.run(join_state.begin, self.data, self.token, self.file.checked(), now_s()):
                directory.close()
        Folder(self.data, "node.json").make(user)


def admission_for(data: Path, token_file: BinaryIO | None, file: SettingsFile) -> Admission | None:
    """Ask for the token. Returns None if the node is a member of that cluster already. Exits if the token is
    malformed, if its cluster is unreachable, or if `data` has another site."""
    if has_identity(data) and not cluster_file(data):
        fail(
            f"{data} has the data of a site, and a joining node needs an empty folder. Name one with --data; "
            "or, to make this site the first node of a cluster, use --found",
            USAGE,
        )
    token = ask("token of `heliograph cluster invite`", "--join-file", token_file, confirm=False).strip()
    try:
        inviter = invitations.read(token).addresses[0]
        state = join_state.decode_state(cluster_file(data))
        if state is None or state.token:
            trio.run(join_state.check_inviter, token, file.checked())
            return Admission(data, file, inviter, token)
        # For a member, this only compares the clusters.
        trio.run(join_state.begin, data, token, file.checked(), now_s())
    except invitations.BadInvitation as error:
        fail(f"the token for joining is wrong: {error}", USAGE)
    except join_state.CannotJoin as error:
        fail(str(error))
    note("This node is a member of that cluster already, so the token is not used.")
    return None
