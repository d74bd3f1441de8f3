"""At home: describes the work that has arrived from a server, from the fetched commits alone."""

from __future__ import annotations

import re

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.plurals import pluralize
from sot_tui.base.text import sanitize_line
from sot_tui.work import git
from sot_tui.work.merges.wording import describe_updated_folder
from sot_tui.work.worktrees import join_names_with_limit

if TYPE_CHECKING:
    from sot_tui.base.git.offers import Offer
    from sot_tui.work.merges import target as targets

_LISTED_COMMITS = 50
_LISTED_FILES = 12
_RUNS_BY_ITSELF = re.compile(
    r"(?:^|/)(?:\.husky|\.githooks|\.claude|\.codex|\.vscode)/"
    r"|(?:^|/)(?:\.envrc|\.mcp\.json|\.pre-commit-config\.yaml|\.gitmodules|\.?lefthook\.ya?ml)$"
)
"""Files that git, a shell, an editor or an agent may run later without being asked."""


def list_facts(project: str, offer: Offer, state: targets.TargetCheckout) -> tuple[tuple[str, str], ...]:
    span = f"{offer.old}..{offer.new}"
    count = int(git.read_output(project, "rev-list", "--count", span))
    size = git.read_output(project, "diff-tree", "-r", "--shortstat", offer.old, offer.new).strip()
    log = ("log", "--topo-order", "--reverse", "--no-show-signature", "--format=%s", span)
    subjects = git.read_output(project, *log).splitlines()
    unlisted = len(subjects) - _LISTED_COMMITS
    files = git.list_changed_files(project, offer.old, offer.new)
    programs = join_names_with_limit(list(filter(_RUNS_BY_ITSELF.search, files)), _LISTED_FILES)
    facts = (
        ("Adds", f"{pluralize(count, 'commit')}; {size or 'no file changed'}"),
        ("Look at", f"{programs}, which other programs may run here" if programs else ""),
        ("Files", join_names_with_limit(files, _LISTED_FILES)),
        ("Updates", describe_updated_folder(state.folder, is_interrupted=state.interrupted)),
        *(("" if at else "Commits", subject) for at, subject in enumerate(subjects[:_LISTED_COMMITS])),
        ("", f"and {unlisted:,} more" if unlisted > 0 else ""),
    )
    return tuple((label, sanitize_line(text)) for label, text in facts if text)
