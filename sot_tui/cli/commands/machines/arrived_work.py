"""The two decisions about a server's work that are made here: to land it, and to take it back."""

import os
from collections.abc import Callable, Iterator
from contextlib import chdir

from sot_tui.base import user_input
from sot_tui.base.errors import RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import print_stderr, write_stdout
from sot_tui.git import diff, summary
from sot_tui.git.untrusted.values import Remedy
lazy from sot_tui.command_types.arrival_values import Arrival
lazy from sot_tui.servers.links import Link

_SHOW_DIFF = frozenset({"d", "diff"})
_MAX_ANSWER_BYTES = 1024


def confirm_arrival(link: Link, arrival: Arrival, *, may_ask: bool) -> None:
    """Return if the work that was shown may land. Raises RefusedError."""
    if arrival.blocker:
        raise RefusedError(f"{arrival.blocker}. {_describe_remedy(link, arrival.remedy)}")
    if may_ask and not _ask_to_land(arrival):
        raise RefusedError(f"Cancelled. {_describe_remedy(link, Remedy.RETRY)}")


def _describe_remedy(link: Link, remedy: Remedy) -> str:
    undo = f"sot-tui --on {link.machine} merge --undo"
    advice = {
        Remedy.RETRY: "run this again to land it",
        Remedy.NEW_BRANCH: "run this again with --into NAME to put it on a new branch",
        Remedy.WITHDRAW: f"run `{undo}`, and then merge all but the task that has those files",
    }
    return f"The work waits on {link.machine}; {advice[remedy]}"


def _ask_to_land(arrival: Arrival) -> bool:
    while True:
        if arrival.files:
            print_stderr("Answer d to read the diff of what has arrived.")
        os.write(2, b"Go ahead? [y/N] ")
        answer = os.fsdecode(os.read(0, _MAX_ANSWER_BYTES)).strip()
        if answer.lower() not in _SHOW_DIFF:
            return bool(user_input.parse_bool(answer))
        write_stdout("".join(f"{_make_printable(line)}\n" for line in _iter_diff_lines(arrival)))


def _iter_diff_lines(arrival: Arrival) -> Iterator[str]:
    runnable = dict(arrival.runnable)
    # A terminal shows the end of a long text, so the files that can run code come last.
    for entry in sorted(arrival.files, key=lambda entry: entry.file.path in runnable):
        file = entry.file
        notes = ", ".join(filter(None, (summary.describe_file_change(file), runnable.get(file.path))))
        yield ""
        yield f"=== {file.path} ({notes})" if notes else f"=== {file.path}"
        for patch in entry.patches:
            yield from patch.removesuffix("\n").split("\n")
        if not entry.patches and (file.added or file.removed):
            yield f"Too long to show here. Read it with: {arrival.diff_command}"
    yield ""


def _make_printable(line: str) -> str:
    revealed = diff.reveal_hidden_characters(line).replace("\t", "    ")
    return sanitize_line(revealed, len(revealed))


def undo_landing_of_server(link: Link, argv: list[str], merge_here: Callable[[list[str]], int]) -> int:
    """`merge_here` refuses to undo a landing that did not come from the link's machine."""
    with chdir(link.project):
        return merge_here([word for word in argv if word in {"--undo", "--dry-run", "--yes"}])
