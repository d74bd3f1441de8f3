"""Finds the changes that can be undone without any test noticing.

A hunk is marked only if undoing it alone went unnoticed: hunks that depend on each other may pass together and fail
alone. If time is short, they are first undone all together and by file, to learn which to try first.

A failure tells nothing, since the undoing may only have broken the build. Each step runs the tests once, after a fresh
set-up, and returns what is left to try. So the search can give way at any time, and survives a restart.
"""

import os
import re
from collections.abc import Sequence
from itertools import groupby

lazy from pygments.lexers import TextLexer, find_lexer_class_for_filename
lazy from pygments.token import Comment, String

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.git import runner, tree_edits
from sot_tui.git.checks import hunks, inputs
from sot_tui.git.checks.changed_tests import CheckFiles
from sot_tui.git.checks.results import Hunk, UntestedSearch
from sot_tui.git.checks.steps import keep_only_tests
from sot_tui.git.merges import locking, passed_trees, planning
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeStoppedError
from sot_tui.git.merges.inspection import ABSENT_MODE, list_changed_paths
from sot_tui.git.merges.workbench import Workbench
from sot_tui.git.reviews.views import classify_generated_files
from sot_tui.git.runner import GitReader
lazy from sot_tui.git.checks.values import CheckDetails
lazy from sot_tui.git.merges.plan import MergePlan

MAX_CHANGES = 200
_MAX_FILE_CHARS = 1 << 20
_SLOWDOWN = 10
_LEAST_SECS = 120
"""Half-undone code may loop for ever, so a run gets `_SLOWDOWN` times the check's duration, or at least this long."""
_NOT_SOURCE = re.compile(
    r"(?:^|/)(?:\.|(?:docs?|examples?|vendor|changelog\.d)/|(?:LICEN[CS]E|COPYING|AUTHORS|NEWS|README|CHANGES)[A-Z]*$)"
    r"|\.(?:mdx?|rst|txt|adoc|svg|pyi|d\.[cm]?ts|snap)$|(?:^|/)(?:go\.mod|MANIFEST\.in|CODEOWNERS)$"
)
"""A file that needs no test, such as `docs/conf.py`, `README.md` or `.gitignore`."""
_GENERATED = re.compile(r"@generated|DO NOT EDIT|(?i:auto-?generated)")
"""The notice at the top of a generated file, such as `DO NOT EDIT`."""
_INLINE_TEST = re.compile(r"#\[(?:\w+::)?test\b|#\[cfg\(test\)|import\.meta\.vitest")
"""The start of tests within a source file, such as `#[cfg(test)]`."""


def begin_search(plan: MergePlan, details: CheckDetails) -> CheckDetails:
    """Return the details of a pass, with a search of the work's own changes. Raises SotError."""
    base = plan.commits.fork or plan.commits.start
    changes = _list_source_hunks(plan.source.path, base, details.work_tree, CheckFiles(plan.settings.check))
    # Unless exactly these tests have passed on exactly these files, begin by undoing nothing.
    has_passed = plan.result.tree == details.work_tree and keep_only_tests(plan.settings.check) == plan.settings.check
    pending: list[tuple[Hunk, ...]] = []
    if changes:
        pending = [changes] if has_passed else [(), changes]
    return details.replace(fork=base).with_search(UntestedSearch(), pending)


def _list_source_hunks(top: str, base: str, tree: str, check_files: CheckFiles) -> tuple[Hunk, ...]:
    """List the hunks that a test could be expected to notice.

    Docs, generated files and the check's own files are skipped. So are hunks that change only comments or imports, and
    those that hold tests themselves.
    """
    changes = list_changed_paths(top, base, tree, "-M")
    generated = classify_generated_files(GitReader(top), [change.name for change in changes])
    source_hunks = []
    for change in changes:
        if change.name in generated or change.name in check_files or _NOT_SOURCE.search(change.name):
            continue
        edit = hunks.read_edit(top, change)
        text = "".join(edit.new or edit.old)
        if "\0" in text or len(text) > _MAX_FILE_CHARS or _GENERATED.search(text[:300]):
            continue
        old = _strip_comments(change.name, edit.old)
        new = _strip_comments(change.name, edit.new)
        # Undoing a test together with its code would go unnoticed.
        tests_from = next((index for index, line in enumerate(new) if _INLINE_TEST.search(line)), len(new))
        for hunk in edit.hunks:
            removed = list(filter(None, old[hunk.old_start : hunk.old_end]))
            added = list(filter(None, new[hunk.start : hunk.end]))
            is_import = all(map(hunks.is_import, removed + added)) and (not added or hunks.only_adds(removed, added))
            has_doctest = any(line.lstrip().startswith(">>> ") for line in edit.new[hunk.start : hunk.end])
            if removed != added and hunk.end <= tests_from and not (is_import or has_doctest):
                source_hunks.append(hunk)
    return tuple(source_hunks)


def _strip_comments(name: str, lines: list[str]) -> list[str]:
    """Return each line without comments, docstrings and trailing space."""
    lexer = (find_lexer_class_for_filename(os.path.basename(name)) or TextLexer)(stripnl=False)
    code = []
    for token, text in lexer.get_tokens("".join(lines).replace("\r", "")):
        is_prose = token in String.Doc or (token in Comment and token not in {Comment.Preproc, Comment.PreprocFile})
        code.append("\n" * text.count("\n") if is_prose else text)
    return [line.rstrip() for line in "".join(code).split("\n")]


def advance_search(context: MergeContext, details: CheckDetails) -> CheckDetails:
    """Try the next group of hunks. The context's time limit is the budget of the whole search."""
    common = details.inputs.common
    clock = context.home.clock
    search = details.evidence.search or UntestedSearch()
    try:
        with locking.lock_repository(context, common, gives_way=True):
            plan = planning.plan_merge(context.home, details.inputs.top, context.list_occupants(), clean=False)
            name = inputs.find_unapproved_command(common, plan.settings)
            if name:
                raise RefusedError(f"the {name} command is not approved")
            began = clock.monotonic()
            left = context.time_limit - search.secs
            duration = passed_trees.read_duration(plan)
            limit = min(left, max(_LEAST_SECS, _SLOWDOWN * duration))
            run_secs = search.secs / search.runs if search.runs else duration
            has_time = run_secs * sum(map(len, details.pending)) < left
            group, *pending = _split_into_hunks(details.pending) if has_time else details.pending
            with Workbench(locking.give_way_to_merges(context.replace(time_limit=limit), common)) as bench:
                outcome = bench.run_tests(plan, _undo_hunks(plan.source.path, details, group))
    except MergeStoppedError as stopped:
        is_cancelled = stopped.result.failure is MergeFailureReason.CANCELLED
        return details if is_cancelled else details.stop_search(stopped.message)
    except (SotError, OSError) as error:
        return details.stop_search(describe_error(error))
    search = search.replace(runs=search.runs + 1, secs=search.secs + clock.monotonic() - began)
    is_late = search.secs >= context.time_limit
    # A group whose undoing was noticed is split by file, or goes to the back as single hunks. One that went unnoticed
    # is tried next, hunk by hunk. Only a single unnoticed hunk is marked.
    if outcome.failure and is_late:
        pending.append(group)  # it may only have run out of time, so it counts as not reached
    elif outcome.failure and not group:
        return details.stop_search("the tests fail on this work alone")
    elif len(group) > 1 and outcome.failure:
        files = [tuple(members) for _, members in groupby(group, lambda hunk: hunk.path)]
        pending = [*files, *pending] if len(files) > 1 else [*pending, *_split_into_hunks(files)]
    elif len(group) > 1:
        pending = [*_split_into_hunks([group]), *pending]
    elif not outcome.failure:
        search = search.replace(changes=tuple(sorted((*search.changes, *group))))
    details = details.with_search(search, pending)
    if pending and len(search.changes) >= MAX_CHANGES:
        return details.stop_search("there are too many")
    return details.stop_search("the time ran out") if is_late and pending else details


def _split_into_hunks(groups: Sequence[tuple[Hunk, ...]]) -> list[tuple[Hunk, ...]]:
    """Make a group of each hunk. The empty group, which undoes nothing, is kept."""
    return [group[at : at + 1] for group in groups for at in range(len(group) or 1)]


def _undo_hunks(top: str, details: CheckDetails, group: Sequence[Hunk]) -> str:
    """Return the work's tree without these hunks."""
    files = {}
    for change in list_changed_paths(top, details.fork, details.work_tree, "-M"):
        own = [hunk for hunk in group if hunk.path == change.name]
        if not own:
            continue
        old, lines, _ = hunks.read_edit(top, change)
        for hunk in reversed(own):  # from the end, so that the earlier line numbers stay valid
            lines[hunk.start : hunk.end] = old[hunk.old_start : hunk.old_end]
        blob = runner.read_git(top, "hash-object", "-w", "--stdin", stdin_data=os.fsencode("".join(lines)))
        files[change.name] = "" if change.old_mode == ABSENT_MODE else f"{change.old_mode} blob {blob}"
    return tree_edits.replace_files_in_tree(GitReader(top, runner.WRITE_TIMEOUT_S), details.work_tree, files)
