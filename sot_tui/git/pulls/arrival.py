"""Looks in the target's files for the change that one task has sent in a pull request.

A forge's "merged" is about the request's branch, from which a colleague may have taken the task out.
"""

from sot_tui.base.records import Record
from sot_tui.git import repos
from sot_tui.git.merges import dry_run
from sot_tui.git.runner import GitReader


class SentChange(Record):
    """A task's change, from the commit `before` to `after`. In `final`, the request's later tasks are on top of it."""

    folder: str
    before: str
    after: str
    final: str

    def list_files(self) -> list[str]:
        return repos.list_changed_files(self.folder, self.before, self.after)

    def list_lacking_files(self, commit: str, *, is_its_merge: bool = False) -> list[str]:
        """Return the files in which a commit lacks some of the change. Others may have added to it. Raises SotError.

        `is_its_merge` says that a forge made the commit from a branch with this very change. Lines that a reviewer has
        rewritten there then count as arrived, unlike those that were only taken out.
        """
        differing = set(repos.list_changed_files(self.folder, self.final, commit))
        if differing.isdisjoint(self.list_files()):
            return []
        # Applying a change once more does nothing to a file that has it, even under another name.
        again = dry_run.merge_from_base(self.folder, self.before, commit, self.after)
        doubtful = {*again.conflicts, *repos.list_changed_files(self.folder, commit, again.tree)}
        reviewed = again.conflicts if is_its_merge else ()
        paths = sorted(doubtful & differing)
        return [path for path in paths if not self._has_lines(commit, path, may_be_rewritten=path in reviewed)]

    def _has_lines(self, commit: str, path: str, *, may_be_rewritten: bool) -> bool:
        """Return whether a file has the lines that the change adds, and none that it removes.

        Git cannot tell once a line right beside them has been edited.
        """
        before, after, final, found = (
            self._read_lines(version, path) for version in (self.before, self.after, self.final, commit)
        )
        added = (after - before) & final
        removed = before - after - final
        if not (added or removed):  # the change is in the order of lines, or in the file's mode
            return False
        replacements = found - final - self._read_lines(f"{commit}^", path) if may_be_rewritten else ()
        return len(added - found) <= len(replacements) and removed.isdisjoint(found)

    def _read_lines(self, commit: str, path: str) -> set[bytes]:
        return set(dry_run.read_file(GitReader(self.folder), commit, path).splitlines())
