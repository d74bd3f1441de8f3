"""What a check's worker is given and returns."""

from collections.abc import Sequence

from msgspec import field

from sot_tui.base.records import Record
from sot_tui.git.checks.results import CheckState, Hunk, PassEvidence, UntestedSearch, WorkCheck

FRESH_SECS = 3600.0
"""An older result on a base is not relied on for a night, since tools and services change outside the tree."""
_MAX_UNREACHED = 20


class CheckInputs(Record):
    """A fingerprint of everything that a check's result depends on, to tell later whether any of it has changed.

    `top` is the checkout's top folder, and `common` is the repository's shared git folder.
    """

    top: str = ""
    common: str = ""
    refs: tuple[str, ...] = ()
    watched: tuple[str, ...] = ()
    """Files that change with the refs, the commands and their approval."""
    is_main_checkout: bool = False
    commits_and_commands: str = ""
    """A hash of the commits and of the project's commands. `files` is a hash for the uncommitted files."""
    files: str = ""
    own_commit_and_commands: str = ""
    """Like `commits_and_commands`, but without the base."""


class CheckDetails(Record):
    """The parts of a result that dashboards do not need in the fleet. All text is untrusted."""

    inputs: CheckInputs = CheckInputs()
    command: str = ""
    message: str = ""
    output: tuple[str, ...] = ()
    fix_prompt: str = ""
    work_tree: str = ""
    """The git tree of the agent's files."""
    failed_tree: str = ""
    """The first merged tree that failed since the last pass, and in `failed_base` what it was merged with."""
    failed_base: str = ""
    changed_tests: tuple[str, ...] = ()
    has_passed: bool = False
    lost_tests: tuple[str, ...] = ()
    evidence: PassEvidence = PassEvidence()
    """The evidence from the last pass of `work_tree`. It outlasts a move of the base."""
    pending: tuple[tuple[Hunk, ...], ...] = ()
    """The groups of hunks between `fork` and `work_tree` that the search for untested changes has yet to undo."""
    fork: str = ""

    def with_search(self, search: UntestedSearch, pending: Sequence[tuple[Hunk, ...]]) -> CheckDetails:
        """Return a copy with the progress of the search for untested changes, which runs while hunks are pending."""
        evidence = self.evidence.replace(search=search.replace(is_running=bool(pending)))
        return self.replace(evidence=evidence, pending=tuple(pending))

    def stop_search(self, reason: str) -> CheckDetails:
        """Return a copy in which the search has ended early, and names the files that it did not reach."""
        files = sorted({hunk.path for group in self.pending for hunk in group})[:_MAX_UNREACHED]
        search = self.evidence.search or UntestedSearch()
        return self.with_search(search.replace(unreached=tuple(files), reason=reason), ())


class CheckReport(Record):
    """A worker's answer: the check as the list shows it, and its details."""

    check: WorkCheck
    details: CheckDetails

    @property
    def keeps_result(self) -> bool:
        """Whether the earlier result stands: no command ran, and only the relation to the base was read again."""
        return self.check.state is CheckState.AFTER_TURN


class BaseResult(Record):
    has_passed: bool
    message: str = field(name="sentence")
    output: tuple[str, ...] = ()
    """What a failure printed."""
    has_no_tests: bool = False
    """Nothing has failed, so `has_passed` is set, but the user is not told of a pass."""
    skipped: int = 0
    needs_users_rights: bool = False
    """It has failed confined, and passed otherwise."""
