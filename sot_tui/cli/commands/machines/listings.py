"""Adds the agents and requests of other machines to the output of `list` and `needs` (docs/reference/json.md).

A machine may report only its own agents. This module labels everything that a machine sends with that machine's name.
"""

import os
from collections.abc import Collection, Sequence
from typing import Any

from sot_tui.base.clock import format_age
from sot_tui.base.text import sanitize_line
from sot_tui.client.machines import untrusted
from sot_tui.client.machines.status import ConnectionState, MachineNeedsUpgrade
from sot_tui.comm import names
from sot_tui.fleet.labels import spell_agent_kind
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
lazy from sot_tui.cli.commands.machines.survey import MachineReply
lazy from sot_tui.client.machines.daemon_connection import RemoteDaemonConnection
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet import as_json

_TEXT = str | None
_AGENT_FIELDS = {
    **dict.fromkeys(("listed_as", "state", "summary"), str),
    **dict.fromkeys(("handle", "title", "root", "host", "needs_you", "row"), _TEXT),
    "age_s": int | None,
    "here": bool,
}


def fetch_agents(session: RemoteDaemonConnection) -> dict[str, Any]:
    """Fetch and validate the agents that run on a machine, in the form of `sot-tui list --json`."""
    listing = session.send_request("tui.fleet")
    own = {
        key: [
            agent
            for agent in untrusted.validate_json_object_list(listing.get(key), _AGENT_FIELDS)
            if agent["here"] and agent["state"] != "you"
        ]
        for key in ("agents", "sessions")
    }
    others = {agent["handle"] for agent in listing["agents"] if not agent["here"]} - {None}
    needs = untrusted.validate_json_object_list(listing.get("needs_you"), {"kind": str, "handle": _TEXT})
    own["planned"] = untrusted.validate_json_object_list(listing.get("planned", []), {"listed_as": str, "summary": str})
    return {**own, "needs_you": [need for need in needs if need["handle"] not in others]}


def build_empty_agent_listing(home: CommHome) -> dict[str, Any]:
    """Return a `list --json` document without any agents, to which other machines' agents can be added."""
    fleet = Fleet(
        home=home.path,
        host=names.get_configured_host_name(os.environ, home.procs),
        lock=RegistryLockState(RegistryLockPhase.FREE),
    )
    return as_json.serialize_fleet(fleet, home.clock.now())


def machine_states_as_json(replies: Sequence[MachineReply]) -> list[dict[str, Any]]:
    """Return each machine's name and connection state, for the `machines` field of `list --json` and `needs --json`."""
    return [
        {
            "name": reply.machine.name,
            "target": reply.machine.target,
            "state": _get_connection_state(reply).value,
            "reason": reply.error.message if reply.error else None,
            "version": reply.version or None,
        }
        for reply in replies
    ]


def _get_connection_state(reply: MachineReply) -> ConnectionState:
    if reply.error is None:
        return ConnectionState.CONNECTED
    return ConnectionState.NEEDS_UPGRADE if isinstance(reply.error, MachineNeedsUpgrade) else ConnectionState.LOST


def merge_pending_request_listings(local: dict[str, Any], replies: Sequence[MachineReply]) -> dict[str, Any]:
    """Combine the local `needs --json` output with other machines' replies.

    Ids and names from other machines end in `@machine`.
    """
    if not replies:
        return local
    remote = [
        {**need, "id": f"{need['id']}@{name}", "name": f"{need['name']}@{name}", "machine": name}
        for name, listing in ((reply.machine.name, reply.payload) for reply in replies)
        for need in listing.get("needs", ())
    ]
    # With a shared registry, both machines list the same need under one id, and only the agent's own can answer it.
    listed_there = {(need["id"].rpartition("@")[0], need["handle"]) for need in remote if need["handle"]}
    own = [need for need in local["needs"] if need["door"] or (need["id"], need["handle"]) not in listed_there]
    needs = [{**need, "machine": None} for need in own] + remote
    needs.sort(key=lambda need: not need["door"])  # those that can be answered from here come first
    return {**local, "needs": needs, "machines": machine_states_as_json(replies)}


def merge_agent_listings(local: dict[str, Any], replies: Sequence[MachineReply]) -> dict[str, Any]:
    """Combine the local `list --json` output with other machines' replies. Agents that need the user come first."""
    if not replies:
        return local
    combined = {
        key: [{**entry, "machine": None} for entry in local[key]]
        for key in ("agents", "sessions", "planned", "needs_you")
    }
    counts = dict(local["counts"])
    shared = {(agent["handle"], agent["host"]): agent for agent in combined["agents"] if not agent["here"]}
    for reply in replies:
        name = reply.machine.name
        already_listed = set()
        for key in ("agents", "sessions"):
            for agent in reply.payload.get(key, ()):
                twin = shared.get((agent["handle"], agent["host"]))
                if twin:  # both machines use one registry
                    twin["machine"] = name
                    already_listed.add(agent["handle"])
                    continue
                labelled = {"listed_as": f"{agent['listed_as']}@{name}", "here": False, "machine": name, "git": None}
                combined[key].append(agent | labelled)
                if isinstance(counts.get(agent["state"]), int):
                    counts[agent["state"]] += 1
                if agent["needs_you"] is not None:
                    counts["needs_you"] += 1
        tasks = reply.payload.get("planned", ())
        combined["planned"] += [{**task, "listed_as": f"{task['listed_as']}@{name}", "machine": name} for task in tasks]
        counts["needs_you"] += sum(1 for task in tasks if task.get("needs_you"))
        needs = reply.payload.get("needs_you", ())
        combined["needs_you"] += [{**need, "machine": name} for need in needs if need["handle"] not in already_listed]
    for key in ("agents", "sessions"):
        combined[key].sort(key=lambda agent: agent["needs_you"] is None)
    return {**local, **combined, "counts": counts, "machines": machine_states_as_json(replies)}


def _format_age_suffix(age: int | None) -> str:
    if age is None:
        return ""
    return f" · {format_age(age)} ago" if age >= 60 else " · just now"


def format_remote_agents(replies: Sequence[MachineReply], listed: Collection[tuple[str, str]] = ()) -> str:
    """Return a section of `sot-tui list` for each machine that has answered.

    `listed` has the address and host of the agents that were printed already, because both machines use one registry.
    """
    lines: list[str] = []
    for reply in (reply for reply in replies if reply.error is None):
        name = reply.machine.name
        agents = [*reply.payload["agents"], *reply.payload["sessions"]]
        unlisted = [agent for agent in agents if (agent["handle"], agent["host"]) not in listed]
        lines.append(f"on {name}:")
        if not unlisted:
            lines.append("  (listed above)" if agents else "  (none)")
        for agent in unlisted:
            when = _format_age_suffix(agent["age_s"])
            lines.append(f"  {agent['listed_as'] + '@' + name:<19} {agent['root'] or ''}")
            lines.append(f"    [{agent['state']}] {agent['summary']}".rstrip() + when)
            kind = agent.get("agent")
            program = f"({spell_agent_kind(kind)})" if isinstance(kind, str) else ""
            if agent["title"] or program:
                lines.append("    " + "  ".join(filter(None, (agent["title"], program))))
        lines += [f"  {task['listed_as']}@{name}  planned: {task['summary']}" for task in reply.payload["planned"]]
        lines.append("")
    return "".join(f"{sanitize_line(line)}\n" for line in lines)
