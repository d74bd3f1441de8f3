"""`sot-tui changes`: show an agent's changes since its base branch, without marking them as reviewed."""

from __future__ import annotations

import os
import time

from sot_tui.base import options
from sot_tui.base.errors import Exit, Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import visible
from sot_tui.comm.home import home_here
from sot_tui.verbs.shared import agent_folder, fleet_look
from sot_tui.verbs.shared.console import failed, misused, say, say_json
from sot_tui.work import changes, summary
from sot_tui.work.pull_requests import Pulls

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.comm.home import Home

USAGE = """\
Examples:
  sot-tui changes @Docs-box           show an agent's branch and the files it has changed
  sot-tui changes @Docs-box --json    the same as JSON (docs/reference/json.md)
  sot-tui changes shop-4f             for an agent that has not joined, use its listed name or its ID

Usage: sot-tui changes @HANDLE [--json]
"""
_GITHUB_S, _LIST_S, _THREADS = 5, 10, 4


def main(argv: list[str]) -> int:
    """Print the changes. Exit codes: 0, 1 (unknown agent, no repository, or git failed), 2 (usage)."""
    args = options.read(argv, USAGE)
    if args.wrong or len(args.words) != 1:
        return misused(USAGE, f"sot-tui changes: {args.wrong or 'name one agent'}")
    home = home_here()
    fleet = fleet_look.read(home)
    if fleet is None:
        return Exit.FAILED
    try:
        folder = agent_folder.folder(fleet, agent_folder.named(home, fleet, args.words[0]))
    except Refused as refused:
        return failed(f"FAILED: {refused.sentence}")
    facts = changes.read(folder)
    pulls = Pulls(home, os.environ).ask(facts.where, _GITHUB_S).get(facts.where.common) if facts.where.base else None
    if args.has("--json"):
        say_json(summary.as_json(facts, pulls))
    elif facts.files is not None:
        now = home.clock.now()
        lines = [" · ".join(summary.words(facts, None, now)), summary.pull(facts, pulls, now, whole=True)]
        for file in facts.files:
            (added, removed), about = summary.size(file.added, file.removed), summary.about(file)
            lines.append(f"{added:>7} {removed:>6}  {file.path}{about and f'  ({about})'}")
        say("".join(f"{visible(line)}\n" for line in lines if line))
    return failed(f"FAILED: {folder}: {facts.notes[-1]}") if facts.files is None else Exit.OK


def add_git(home: Home, agents: list[dict[str, Any]]) -> None:
    """Add a `git` key to each agent's JSON object, within one overall timeout and without contacting GitHub."""
    import threading  # noqa: PLC0415  (few verbs need it)

    folders = iter({agent["root"] for agent in agents if agent["here"] and agent["root"]})
    deadline, pulls, by_folder = time.monotonic() + _LIST_S, Pulls(home, os.environ).known(), {}

    def read() -> None:
        for folder in folders:
            facts = changes.read(folder, deadline - time.monotonic())
            by_folder[folder] = summary.as_json(facts, pulls.get(facts.where.common))

    threads = [threading.Thread(target=read, daemon=True) for _ in range(_THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(deadline + 1 - time.monotonic())  # a dead mount would block forever
    for agent in agents:
        agent["git"] = by_folder.get(agent["root"]) if agent["here"] else None
