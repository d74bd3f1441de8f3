"""`sot-tui show`: print a task's page and its changes, or an agent's whole last answer."""

import asyncio
import os
from collections.abc import Sequence
from contextlib import closing, suppress
from typing import NamedTuple

from sot_tui.base import options
from sot_tui.base.errors import ExitCode, RefusedError, UnreadableError
from sot_tui.base.program import shell_quote
from sot_tui.base.text import sanitize_lines
from sot_tui.cli.commands.worktree.asking import find_engine_for_user
from sot_tui.cli.printing import changes, output
from sot_tui.cli.printing.snapshot import open_dashboard_state
from sot_tui.cli.shared import agent_lookup, lost_folder, work_status
from sot_tui.cli.shared.console import is_typed_at_terminal, print_json, print_stderr, write_stdout
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.status.signs import name_state
from sot_tui.git.reviews.objects import ReviewDiffReader
from sot_tui.git.reviews.store import ReviewStore
from sot_tui.git.reviews.values import DiffRange, ReviewDiff, ReviewedVersion
from sot_tui.screens.merges.obstacle_text import describe_way_on
from sot_tui.screens.results.page import PagePart, PageRow, TaskPage, lay_out_page
from sot_tui.screens.widgets.lines import StyledTextSpan
lazy from sot_tui.client.local_engine import LocalEngineClient
lazy from sot_tui.command_types.answers import MarkTurnSeen
lazy from sot_tui.command_types.reviews import MarkChangesReviewed
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState

USAGE = """\
Examples:
  sot-tui show shop/tax           a task: what you asked, its answer, its check and its changes
  sot-tui show @shop              an agent's whole last answer
  sot-tui show shop/tax --json    the same as JSON, without the diff (docs/reference/json.md)

Usage: sot-tui show @AGENT [--json]

AGENT is a name from `sot-tui list`, or the part after its slash. A terminal shows a long page in $PAGER.
The changes then count as seen by you, which `sot-tui accept` needs. An agent gets the files' names, and no diff.
"""


class _Changes(NamedTuple):
    rows: list[PageRow]
    """The whole diff since the base."""
    version: ReviewedVersion
    new_files: list[str]
    """The files that have changed since the user last saw the work."""


def main(argv: list[str]) -> int:
    """Run `sot-tui show`. Exit codes: 0, 1 (unknown agent, or no answer to show), 2 (usage)."""
    args = options.parse_args(argv, USAGE)
    if len(args.positionals) != 1:
        raise options.CommandLineError("name one agent or task")
    home = get_current_comm_home()
    code = agent_lookup.run_on_agents_machine(home, ["show", *argv], args.positionals)
    if code is not None:
        return code
    fleet, line = work_status.find_list_entry(home, args.positionals[0])
    lost_folder.note_agent(line.agent)
    machine = open_dashboard_state(home, fleet).local
    page = TaskPage()
    asyncio.run(page.read(machine, line, output.measure_terminal().columns))
    if args.has_option("--json"):
        print_json(_serialize(machine, line, page))
        return ExitCode.OK
    engine = find_engine_for_user(home)
    if line.task_status:
        _print_task(machine, line, page, engine)
    else:
        _print_answer(machine, line, page)
    if engine and line.agent.has_unseen_result(machine.now()):
        with suppress(RefusedError):  # it only stays listed as new
            engine.run(MarkTurnSeen(line.agent.wire_key))
    return ExitCode.OK


def _find_last_answer(page: TaskPage) -> str:
    answered = [exchange for exchange in page.exchanges if exchange.answer]
    return (answered[-1].after_mail or answered[-1].answer) if answered else ""


def _print_answer(machine: MachineState, line: AgentListEntry, page: TaskPage) -> None:
    answer = _find_last_answer(page)
    if not answer:
        reason = "its conversation has none yet" if page.exchanges else "no conversation of it can be read here"
        raise RefusedError(f"{line.name} has no answer to show: {reason}")
    if line.agent.status(machine.now()).is_mid_turn:
        print_stderr(f"note: {line.name} has not finished its turn, so this is only the last that it has said")
    if os.isatty(1):
        part = PagePart(line.label.kind or "Answer", answer, is_markdown=True)
        output.print_rows(lay_out_page([part], output.measure_terminal().columns)[:-1], may_page=True)
    else:
        write_stdout(answer.rstrip("\n") + "\n")


def _list_parts(machine: MachineState, line: AgentListEntry, page: TaskPage) -> list[PagePart]:
    way_on = describe_way_on(line)
    folder = PagePart("Folder", "" if line.agent.planned_task else line.folder, "second")
    parts = (*page.list_parts(machine, line), *page.list_closing_parts(machine, line), folder)
    return [
        part.replace(text=part.text.replace(way_on, f"In the dashboard: {way_on}"))
        for part in parts
        if part.text.strip()
    ]


def _describe_phase(machine: MachineState, line: AgentListEntry) -> str:
    if line.agent.planned_task:
        wait = line.agent.planned_task.describe_wait(machine.now())
        return f"planned, {wait}" if wait else "planned"
    return line.task_status.phase.label if line.task_status else name_state(line).lower()


def _print_task(machine: MachineState, line: AgentListEntry, page: TaskPage, engine: LocalEngineClient | None) -> None:
    """Print the page. With an `engine`, the reader is the user, who also gets the diff."""
    heading = f"{line.name}: {_describe_phase(machine, line)}"
    parts = _list_parts(machine, line, page)
    diff_rows: list[PageRow] = []
    seen = None
    if engine and line.folder in machine.fleet.git and not line.agent.planned_task:
        try:
            diff_rows, seen, new_files = _read_changes(line.folder)
            if new_files:
                parts.append(PagePart("Changed", f"since you last looked: {', '.join(new_files)}", "blocked"))
        except UnreadableError as error:
            parts.append(PagePart("Changes", f"could not be read: {error.message}", "removed"))
    if os.isatty(1):
        rows = [(StyledTextSpan(heading, "strong"),), (), *lay_out_page(parts, output.measure_terminal().columns)]
        output.print_rows([*rows, *diff_rows], may_page=True)
    else:
        write_stdout(_format_plain_page(heading, parts, diff_rows))
    if engine and seen:
        engine.run(MarkChangesReviewed(line.folder, seen))
        if is_typed_at_terminal():
            _suggest_next_commands(line)


def _read_changes(folder: str) -> _Changes:
    """Raises UnreadableError."""
    earlier = ReviewStore(os.environ, folder).load_last_reviewed_version()
    with closing(ReviewDiffReader(os.environ, writes=True)) as reader:
        snapshot = reader.take_snapshot(folder)
        whole = reader.build_diff(snapshot, DiffRange.SINCE_BASE, earlier)
        news = reader.build_diff(snapshot, DiffRange.SINCE_SEEN, earlier) if earlier.tree else ReviewDiff()
    return _Changes(
        changes.lay_out_diff(whole),
        ReviewedVersion(snapshot.tree, snapshot.fork, snapshot.work_tree.branch),
        [entry.file.path for entry in news.files if news.is_since_seen],
    )


def _format_plain_page(heading: str, parts: Sequence[PagePart], diff_rows: Sequence[PageRow]) -> str:
    """Nothing is wrapped. The text of a part is indented, so that it cannot pass for another part."""
    lines = [heading, ""]
    for part in parts:
        text = sanitize_lines(part.text.strip(), len(part.text) * 4)
        lines += [f"{part.label}:", *(f"  {row}".rstrip() for row in text.split("\n")), ""]
    lines += ["".join(span.text for span in row) for row in diff_rows]
    return "\n".join(lines).rstrip("\n") + "\n"


def _suggest_next_commands(line: AgentListEntry) -> None:
    name = shell_quote(line.name)
    accept, reject, prompt = f"accept {name}", f"reject {name}", f"prompt {name} TEXT"
    if line.why is AttentionReason.BLOCKED:
        commands = ["needs"]
    elif not (line.awaits_decision and line.task_status):
        return
    elif line.task_status.phase is Phase.NEEDS_YOU:
        commands = [prompt, reject]
    else:
        commands = [accept, reject, prompt]
    first, *others = commands
    print_stderr(f"Next: sot-tui {first}", *(f"  or: sot-tui {command}" for command in others))


def _serialize(machine: MachineState, line: AgentListEntry, page: TaskPage) -> dict[str, object]:
    task = line.task_status
    planned = line.agent.planned_task
    last_prompt = page.exchanges[-1].prompt if page.exchanges else ""
    return {
        "listed_as": line.name,
        "title": line.label.title or None,
        "agent": line.label.agent or None,
        "phase": task.phase.value if task else None,
        "phase_reason": task.reason if task else None,
        "prompt": (planned.text if planned else last_prompt) or None,
        "answer": _find_last_answer(page) or None,
        "page": [{"label": part.label, "text": part.text} for part in _list_parts(machine, line, page)],
    }
