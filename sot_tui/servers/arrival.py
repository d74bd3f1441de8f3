"""At home: describes the work that has arrived from a server, from the fetched commits alone."""

from collections.abc import Iterable, Sequence

from sot_tui.base.plurals import pluralize
from sot_tui.base.text import sanitize_line
from sot_tui.command_types.arrival_values import Arrival
from sot_tui.git import runner
from sot_tui.git.diff import reveal_hidden_characters
from sot_tui.git.merges.wording import describe_updated_folder
from sot_tui.git.untrusted import patches, runnable_changes
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.git.merges import target as targets
lazy from sot_tui.git.merges.pending.offers import Offer
lazy from sot_tui.git.reviews.values import FileDiff

_LISTED_COMMITS = 50
_LISTED_FILES = 12


def describe_arrival(
    project: str, title: str, offer: Offer, state: targets.TargetCheckout, weaker_guards: Sequence[str] = ()
) -> Arrival:
    """Raises SotError or OSError."""
    runnable = runnable_changes.classify_changes(state.folder or project, offer.old, offer.new)
    files = patches.read_file_diffs(project, offer.old, offer.new, runnable)
    log = ("rev-list", "--topo-order", "--reverse", "--format=>%s", f"{offer.old}..{offer.new}")
    subjects = [line[1:] for line in runner.read_git(project, *log).split("\n") if line.startswith(">")]
    unlisted = len(subjects) - _LISTED_COMMITS
    updates = describe_updated_folder(state.folder, is_interrupted=state.interrupted)
    facts = (
        ("Adds", f"{pluralize(len(subjects), 'commit')}; {_describe_size(files)}"),
        *_label_first("Look at", _point_out(runnable)),
        *_label_first("Weaker", weaker_guards),
        (
            "Files",
            reveal_hidden_characters(join_names_with_limit(sorted(entry.file.path for entry in files), _LISTED_FILES)),
        ),
        ("Updates", updates),
        *_label_first("Commits", subjects[:_LISTED_COMMITS]),
        ("", f"and {unlisted:,} more" if unlisted > 0 else ""),
    )
    return Arrival(
        title=title,
        facts=tuple((label, sanitize_line(text)) for label, text in facts if text),
        commit=offer.new,
        blocker=sanitize_line(state.blocker),
        remedy=state.remedy,
        start=offer.old,
        files=files,
        runnable=tuple(runnable.items()),
    )


def _describe_size(files: Sequence[FileDiff]) -> str:
    if not files:
        return "no file changed"
    added = sum(entry.file.added or 0 for entry in files)
    removed = sum(entry.file.removed or 0 for entry in files)
    return f"{pluralize(len(files), 'file')} changed, +{added:,} -{removed:,}"


def _point_out(runnable: dict[str, str]) -> list[str]:
    """Return a line for each file, however many there are."""
    if not runnable:
        return []
    heading = f"{pluralize(len(runnable), 'file')} that can run code here:"
    return [heading, *(reveal_hidden_characters(f"{path} ({kind})") for path, kind in runnable.items())]


def _label_first(label: str, lines: Iterable[str]) -> list[tuple[str, str]]:
    return [("" if at else label, line) for at, line in enumerate(filter(None, lines))]
