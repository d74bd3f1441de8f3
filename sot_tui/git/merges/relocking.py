"""Regenerates a merge's conflicting lock files in the scratch worktree, with the project's own tool."""

import os
import re
from collections.abc import Iterator
lazy from tempfile import TemporaryDirectory

from sot_tui.git import runner, tree_edits
from sot_tui.git.conflicts import mechanical
from sot_tui.git.merges import inspection, prompts, wording
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeStoppedError, run_cancellable_command
from sot_tui.git.runner import GitReader
from sot_tui.git.shell.commands import prepare_command
lazy from sot_tui.git.merges.plan import MergePlan
lazy from sot_tui.git.merges.scratch import ScratchWorktree

_FORMATS = (
    ("\n[[package]]\n", "\n[[package]]\n", r"(?m)^(?:name|version|source) = .*"),
    ("\n__metadata:\n", "\n\n", "^.*"),
)
"""For TOML and for Yarn 2: what marks the format, what precedes each package, and the lines that identify one."""
_PIN = re.compile(r"\d\.\d|sha\d+[-:]|checksum")
"""A line of a lock file that has a version or a hash, such as `version = "1.2.0"` or `sha256:9f86`."""


def regenerate_lock_files(context: MergeContext, scratch: ScratchWorktree, method: str) -> MergePlan:
    """Return the scratch worktree's plan, with the new lock files in its result. Raises MergeStoppedError."""
    plan = scratch.plan
    files = {}
    reader = GitReader(plan.source.path, runner.WRITE_TIMEOUT_S)
    scratch.run_git_without_hooks("read-tree", "--reset", "-u", plan.result.tree)
    scratch.add_ignored_files_and_submodules()  # such as an .npmrc
    for lock in plan.result.lock_files:
        base, ours, theirs = mechanical.read_blobs(reader, lock.versions)
        path = f"{scratch.path}/{lock.path}"
        folder = os.path.dirname(path)
        argv, environ = prepare_command(lock.command, scratch.command_environ, folder)
        code = 0
        output = list[str]()
        for draft in _list_drafts(base, ours, theirs):
            with open(path, "wb") as file:
                file.write(os.fsencode(draft))
            code, output = _run_tool(context, scratch, argv, folder, environ)
            with open(path, "rb") as file:
                result = file.read()
            if not code and keeps_both_sides(base, ours, theirs, os.fsdecode(result)):
                blob = runner.read_git(plan.source.path, "hash-object", "-w", "--stdin", stdin_data=result)
                files[lock.path] = mechanical.PLAIN_FILE + blob
                break
        else:
            cause = f"failed (exit {code})" if code else "would not keep the versions that both sides chose"
            message = f"{wording.describe_conflict(plan, [lock.path])}, and `{lock.command}` {cause}"
            prompt = prompts.build_resolve_conflicts_prompt(plan, [lock.path], method)
            raise MergeStoppedError(MergeFailureReason.CONFLICT, message, prompt, output)
    scratch.run_git_without_hooks("reset", "--quiet", "--hard")
    tree = tree_edits.replace_files_in_tree(reader, plan.result.tree, files)
    changes = tuple(inspection.list_changed_paths(plan.source.path, plan.onto, tree))
    return plan.replace(result=plan.result.replace(tree=tree), changes=changes)


def _run_tool(
    context: MergeContext, scratch: ScratchWorktree, argv: tuple[str, ...], folder: str, environ: dict[str, str]
) -> tuple[int, list[str]]:
    """A package manager may build the project to read its metadata, so it has the rights of the set-up."""
    output = list[str]()

    def run(command: tuple[str, ...], variables: dict[str, str]) -> int:
        nonlocal output
        code, output = run_cancellable_command(context, command, folder, variables)
        return code

    code = scratch.rights.run(argv, environ, run, is_setup=True)
    return code, output


def _list_drafts(base: str, ours: str, theirs: str) -> Iterator[str]:
    """Yield texts with the versions of both sides, for the tool to start from. From one side alone it would upgrade."""
    by_package = merge_package_tables(base, ours, theirs)
    if by_package:
        yield by_package
        return
    with TemporaryDirectory(prefix="sot-lock-") as folder:
        for name, text in (("ours", ours), ("base", base), ("theirs", theirs)):
            with open(f"{folder}/{name}", "wb") as file:
                file.write(os.fsencode(text))
        for style in ("--diff3", "--no-diff3", "--union"):  # npm, pnpm and Yarn read conflict markers
            args = ("-c", "merge.conflictStyle=merge", "merge-file", "-p", style, "ours", "base", "theirs")
            yield os.fsdecode(runner.run_git(folder, *args).out)


def merge_package_tables(base: str, ours: str, theirs: str) -> str:
    """Merge a lock file package by package, if its tool reads no conflict markers. "" for another format.

    Where both sides changed a package, as with the project's own, the target's version is left for the tool to update.
    """
    layout = next((layout for mark, *layout in _FORMATS if mark in ours + theirs), None)
    if layout is None:
        return ""
    _, old, _ = _split_tables(base, *layout)
    head, merged, tail = _split_tables(ours, *layout)
    _, branch, _ = _split_tables(theirs, *layout)
    for key in [*old, *branch]:
        if merged.get(key) == old.get(key):
            merged[key] = branch.get(key, "")
    return head + "".join(layout[0] + table for table in merged.values() if table) + tail


def _split_tables(text: str, separator: str, identity: str) -> tuple[str, dict[tuple[str, ...], str], str]:
    packages, metadata, tail = text.partition("\n[metadata]\n")
    head, *tables = packages.split(separator)
    return head, {tuple(re.findall(identity, table)): table for table in tables}, metadata + tail


def keeps_both_sides(base: str, ours: str, theirs: str, result: str) -> bool:
    """Return whether a regenerated lock file has every version that a side chose, and none that neither has."""
    old, target, branch, new = map(_list_pins, (base, ours, theirs, result))
    known = target | branch
    chosen = known - old
    return chosen <= new <= known and not re.search(r"(?m)^(?:<{7}|>{7})", result)


def _list_pins(text: str) -> set[str]:
    return {line.strip().rstrip(",") for line in text.split("\n") if _PIN.search(line)}
