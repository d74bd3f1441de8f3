"""The rules for which options of `sot-tui merge` go together."""

from collections.abc import Iterator

from sot_tui.base import user_input
from sot_tui.git.merges.plan import METHODS
lazy from sot_tui.base.options import ParsedArgs

NO_AGENT_HINT = "If the worktree has no agent, start one there (n in the dashboard; it needs no task)"
SELECTING_OPTIONS = ("--accepted", "--passed")
"""These take the tasks of the current project, without naming them."""
_UNDO_OPTIONS = frozenset({"--undo", "--dry-run", "--yes"})


def find_usage_error(args: ParsedArgs) -> str | None:
    """Return the first mistake in the command line, or None if there is none."""
    has_target = bool(args.positionals) or args.has_option("--undo", *SELECTING_OPTIONS)
    are_names_valid = all(map(user_input.parse_handle, args.positionals))
    if not has_target or not are_names_valid:
        return f"name an agent from `sot-tui list`. {NO_AGENT_HINT}"
    mistakes = (*_find_conflicting_options(args), *_find_bad_values(args), *_find_undo_mistakes(args))
    return mistakes[0] if mistakes else None


def _find_conflicting_options(args: ParsedArgs) -> Iterator[str]:
    methods = [name for name in METHODS if args.has_option(f"--{name}")]
    if len(methods) > 1:
        yield "choose one of --merge, --squash, --rebase and --pr"
    merges_without_pushing = args.has_option("--merge", "--squash", "--rebase", "--on-github")
    if merges_without_pushing and args.has_option("--draft", "--force-with-lease"):
        yield "--draft and --force-with-lease are for pushing, with --pr"
    if merges_without_pushing and args.has_option("--together"):
        yield "--together is for pushing, with --pr"
    if args.has_option("--check") and args.has_option("--no-check"):
        yield "choose one of --check and --no-check"


def _find_bad_values(args: ParsedArgs) -> Iterator[str]:
    values = args.values_by_option_name
    if values.get("--into") == "":
        yield "--into needs a value"
    if "--commit-message" in values and not values["--commit-message"].strip():
        yield "--commit-message needs a value"
    if args.has_option("--message"):
        if args.has_option("--rebase"):
            yield "a rebase keeps the commits' own messages, so it takes no --message"
        may_be_several = len(args.positionals) > 1 or args.has_option(*SELECTING_OPTIONS)
        if may_be_several and not args.has_option("--together"):
            yield "--message is for one agent"


def _find_undo_mistakes(args: ParsedArgs) -> Iterator[str]:
    if not args.has_option("--undo"):
        return
    for name in args.values_by_option_name:
        if name not in _UNDO_OPTIONS:
            yield f"--undo does not go with {name}"
    if len(args.positionals) > 1:
        yield "--undo takes back one merge at a time"
