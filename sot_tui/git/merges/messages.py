"""The default commit messages for a merge, a squash and an agent's uncommitted files.

A merge or squash commit gets the messages of the branch's own commits, and at most the one line that
`describe_added_subject` returns. Every plan shows that line, so no other text of a task may be added here.
"""

import os
import re

from sot_tui.base.task_text import make_subject_from_report
from sot_tui.base.text import sanitize_line
from sot_tui.git import runner, worktrees
from sot_tui.git.branches.landed import SQUASH_TRAILER
from sot_tui.git.merges.plan import REBASE, MergeOptions, MergePlan
lazy from sot_tui.git.merges.commits import OwnCommit

_CONVENTIONAL_TYPE = re.compile(r"(?P<type>\w+)(?:\([^)]*\))?(?P<breaks>!)?: ")
"""The prefix of a Conventional Commits subject, as in `feat(api)!: drop v1`."""
_TYPE_RANKS = {"feat": 3, "fix": 2, "perf": 2, **dict.fromkeys(("test", "docs", "style", "chore", "ci", "build"), 0)}
_SIDE_WORK = re.compile(r"(?i)\b(?:tests?|changelog|wip)\b")
"""A word that marks a commit as secondary, as in `Add tests` or `WIP`."""


def suggest_commit_subject(plan: MergePlan, subject: str) -> str:
    """Return a subject for the agent's uncommitted files, given that of its task.

    If that is unknown, or a recent commit has used it, the subject names the files: `Update a.py, b.py`.
    """
    if subject and not _is_recent_subject(plan, subject, plan.source.head):
        return subject
    names = [sanitize_line(os.path.basename(name.rstrip("/"))) for name in plan.uncommitted_files]
    return f"{plan.uncommitted_verb} {worktrees.join_names_with_limit(names, 3)}"


def suggest_subject_from_report(plan: MergePlan, report: str) -> str:
    """Return a subject from the agent's report line, or "" if it gives none or a recent commit has used it.

    These are words of a conversation. Commit them only if the user is asked first.
    """
    subject = make_subject_from_report(report)
    return subject if subject and not _is_recent_subject(plan, subject, plan.source.head) else ""


def _is_recent_subject(plan: MergePlan, subject: str, commit: str) -> bool:
    log = ("log", "-20", "--first-parent", "--no-show-signature", "--format=%s", commit, "--")
    return subject in runner.read_git(plan.source.path, *log).split("\n")


def _list_authored_commits(plan: MergePlan) -> list[OwnCommit]:
    snapshots = dict(plan.commits.snapshots)
    return [commit for commit in plan.commits.own if not commit.is_merge and commit.id not in snapshots]


def _rank_subject(subject: str) -> int:
    """Return how well a commit's subject can stand for its whole branch. Release tools read the subject's type."""
    typed = _CONVENTIONAL_TYPE.match(subject)
    if typed and typed["breaks"]:
        return max(_TYPE_RANKS.values()) + 1
    if typed and typed["type"].lower() in _TYPE_RANKS:
        return _TYPE_RANKS[typed["type"].lower()]
    return 0 if _SIDE_WORK.search(subject) else 1


def describe_added_subject(plan: MergePlan, options: MergeOptions) -> str:
    """Return the words that a merge, squash or combined pull request may get beyond the commits' own, or "".

    This does not ask whether a merge commit is needed, because the target may move after the plan is shown.
    """
    commits_first = plan.will_commit_uncommitted_files(options)
    if plan.is_in_place or not (plan.commits.own or commits_first):
        return ""
    if plan.for_request and options.subject:
        return options.subject
    if options.message or plan.choose_method(options) == REBASE:
        return ""
    commit_count = len(_list_authored_commits(plan))
    if commits_first:
        commit_count += 1
    if not commit_count:
        return _format_git_subject(plan)
    return options.subject if _may_use_task_subject(plan, options, commit_count) else ""


def _has_message_hook(plan: MergePlan, options: MergeOptions) -> bool:
    return options.hooks and any(hook.name == "commit-msg" for hook in plan.hooks)


def _may_use_task_subject(plan: MergePlan, options: MergeOptions, commit_count: int) -> bool:
    # The agent's subjects have passed the project's commit-msg hook, and the task's words may not.
    return bool(options.subject) and commit_count > 1 and not _has_message_hook(plan, options)


def _format_git_subject(plan: MergePlan) -> str:
    return f"Merge branch '{plan.source.branch}'"


def _choose_subject(plan: MergePlan, options: MergeOptions) -> str:
    """Return the subject of a task's entry in the target's history: its title, or that of its main commit."""
    commits = _list_authored_commits(plan)
    if not commits:
        return _format_git_subject(plan)
    is_usable = _may_use_task_subject(plan, options, len(commits))
    if is_usable and not _is_recent_subject(plan, options.subject, plan.commits.start):
        return options.subject
    return max((commit.subject for commit in commits), key=_rank_subject)


def default_merge_message(plan: MergePlan, options: MergeOptions) -> str:
    """Return a merge commit's message, which is one line."""
    commits = _list_authored_commits(plan)
    subject = _choose_subject(plan, options)
    if not commits:
        return subject
    if _has_message_hook(plan, options):  # such hooks know a merge by these words
        return f'Merge "{subject}" into {plan.target}'
    # The task's only commit has this subject too, and release tools would list it twice.
    return f'Merge "{subject}"' if len(commits) == 1 else subject


def default_squash_message(plan: MergePlan, options: MergeOptions) -> str:
    """Join the messages of the branch's commits, the main one first, with all trailers in one block at the end."""
    own = (commit.id for commit in plan.commits.own if commit.id not in dict(plan.commits.snapshots))
    log = ("log", "-z", "--no-show-signature", "--no-merges", "--no-walk=unsorted", "--format=%B%x00%(trailers)")
    commits = "\n".join(own).encode()
    fields = runner.read_git(plan.source.path, *log, "--stdin", stdin_data=commits).split("\0") if commits else []
    bodies: list[str] = []
    trailers: dict[str, None] = {}
    for message, block in zip(fields[::2], fields[1::2], strict=False):
        bodies.append(_remove_last(message, block).strip())
        for trailer in _split_trailers(block):
            trailers[trailer] = None
    subject = _choose_subject(plan, options)
    # The commit that gives the subject leads with its whole message.
    leading = next((body for body in bodies if " ".join(body.partition("\n\n")[0].split()) == subject), subject)
    if leading in bodies:
        bodies.remove(leading)
    bodies.insert(0, leading)
    text = "\n\n* ".join(filter(None, bodies)) or "Squash"
    return "\n\n".join(
        filter(None, (text, "\n".join(line for line in trailers if not line.startswith(SQUASH_TRAILER))))
    )


def _remove_last(text: str, part: str) -> str:
    if not part:
        return text
    before, _, after = text.rpartition(part)
    return before + after


def add_squash_trailer(plan: MergePlan, message: str) -> str:
    """Append a trailer that names the squashed commit, in the same block as the message's existing trailers."""
    parse = ("interpret-trailers", "--parse", "--no-divider")
    has_trailers = runner.read_git(plan.source.path, *parse, stdin_data=os.fsencode(f"{message}\n"))
    separator = "\n" if has_trailers else "\n\n"
    return f"{message.rstrip()}{separator}{SQUASH_TRAILER}{plan.source.head}"


def _split_trailers(block: str) -> list[str]:
    """Split a block into its trailers. An indented line continues the trailer above it."""
    trailers: list[str] = []
    for line in filter(None, block.split("\n")):
        if line[0] in " \t" and trailers:
            trailers[-1] += f"\n{line}"
        else:
            trailers.append(line)
    return trailers
