"""The pull request half of `sot-tui merge`."""

from __future__ import annotations

from sot_tui.base.errors import ExitCode
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize
from sot_tui.verbs.shared.console import print_result
from sot_tui.work import checkout, git, project
from sot_tui.work.pulls import publish

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.base.options import ParsedArgs
    from sot_tui.work.merge.steps import MergeContext


def run_if_pull_request(
    context: MergeContext,  # noqa: ARG001
    folder: str,
    args: ParsedArgs,
    ask_agent: Callable[[str], None],  # noqa: ARG001
) -> int | None:
    """Open, update, merge or clean up a pull request and return the exit code, or None if a local merge is meant."""
    if args.has("--merge") or args.has("--squash"):
        return None
    if not args.has("--pr") and (
        not git.git_folder(folder) or project.read_settings(git.find_repository(folder).main.path).method != "pr"
    ):
        return None
    source = checkout.find_checkout(folder)
    target, message = args.values.get("--into", source.base), args.values.get("--message", "").strip()
    if not args.has("--dry-run"):
        print_result(sanitize(publish.open_pull_request(source.top, source.branch, source.head, target, message)))
    return ExitCode.OK
