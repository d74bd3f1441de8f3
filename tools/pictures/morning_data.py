"""The morning after the demo's night, as an engine would report it to a dashboard."""

import difflib
from typing import Any

from sot_tui.agents.transcripts.summaries.endings import is_question
from sot_tui.engine.client import (
    AcceptTask,
    CommandOutcome,
    DiffResult,
    LoadReview,
    MergeDigest,
    MergePreview,
    MergePreviews,
    MergeVariantPreview,
    PreviewMerges,
    ReadDiff,
    SavedCodeReview,
    UserConfirmedMergePlan,
)
from sot_tui.fleet.roster import get_roster
from sot_tui.git.checks.results import TurnEnd
from sot_tui.git.decisions.values import Decision
from sot_tui.git.reviews.values import FileDiff, ReviewDiff, ReviewedVersion
from sot_tui.git.status import ChangedFile, sum_changed_files_and_lines
from tests.support.screens.fleets import NOW
from tests.support.screens.night import Night, find_folder
from tools.demo_night import CHECK, FILES, PROJECT, TASKS, NightTask
from tools.pictures.day_data import HOST, SampleData, SampleMessage

TASK_BY_NAME = dict(zip(("prices", "vat", "coupons", "receipt", "delivery"), TASKS, strict=True))
FAILING_TASK = "vat"
FAILURE = "FAIL: test_half_a_cent_is_rounded_up"


def _list_diffs(task: NightTask) -> tuple[FileDiff, ...]:
    diffs = []
    for path, text in task.first_turn.files:
        old = FILES.get(path, "").splitlines(keepends=True)
        lines = list(difflib.unified_diff(old, (text or "").splitlines(keepends=True)))[2:]
        signs = [line[0] for line in lines]
        file = ChangedFile(path, "modified" if old else "added", added=signs.count("+"), removed=signs.count("-"))
        diffs.append(FileDiff(file, ("".join(lines),), fingerprint=path))
    return tuple(diffs)


class DemoMorning(Night):
    """One task asks, one has failed and three have passed. They can be read, accepted and planned for a landing."""

    def __init__(self) -> None:
        listed = [
            (name, task.text, f"{'!' if name == FAILING_TASK else '+'} {task.first_turn.answer}", "")
            for name, task in TASK_BY_NAME.items()
        ]
        super().__init__(listed, lambda _name: PROJECT)
        self._diffs = {find_folder(name, PROJECT): _list_diffs(task) for name, task in TASK_BY_NAME.items()}
        git = dict(self.fleet.git)
        for folder, diffs in self._diffs.items():
            files = tuple(diff.file for diff in diffs)
            totals = sum_changed_files_and_lines(files) if files else None
            git[folder] = git[folder].replace(totals=totals, largest_files=files, can_merge=bool(files))
        self.show(self.fleet.replace(git=git))
        self._change_check(FAILING_TASK, summary=FAILURE)
        for name, task in TASK_BY_NAME.items():
            self._add_report(name, task.first_turn.report)
        self.answers |= {
            ReadDiff: self._read_diff,
            LoadReview: SavedCodeReview(),
            AcceptTask: self._accept,
            PreviewMerges: self._preview_merges,
        }

    def _add_report(self, name: str, report: str) -> None:
        self.conversations[name][-1] = report
        self._change_check(name, turn_end=TurnEnd(answer_end=report, has_question=is_question(report)))

    def _change_check(self, name: str, **fields: Any) -> None:
        key = f"row:{PROJECT}-wt-{name}"
        self.show(self.fleet.replace(checks={**self.fleet.checks, key: self.fleet.checks[key].replace(**fields)}))

    async def _read_diff(self, command: ReadDiff) -> DiffResult:
        status = self.fleet.git[command.folder]
        return DiffResult(status, ReviewedVersion(status.version), ReviewDiff(self._diffs[command.folder]))

    async def _accept(self, command: AcceptTask) -> CommandOutcome:
        agent = get_roster(self.fleet).find(command.agent)
        assert agent  # noqa: S101
        version = self.fleet.git[agent.work_folder].work_version
        decision = Decision(decided_at=NOW, version=version, read_at=NOW, accepted_version=version)
        self.show(self.fleet.replace(decisions={**self.fleet.decisions, agent.task_id: decision}))
        return CommandOutcome(succeeded=True)

    async def _preview_merges(self, command: PreviewMerges) -> MergePreviews:
        return MergePreviews(tuple(map(_preview_merge, command.agents)))


def deliver_night_message(sample_data: SampleData) -> None:
    """Store what the task about coupons has told the one about receipts, which has read it."""
    sender = f"{PROJECT}-wt-coupons-{HOST}"
    recipient = f"{PROJECT}-wt-receipt-{HOST}"
    sample_data.deliver_message(SampleMessage(sender, recipient, TASK_BY_NAME["coupons"].message, age=30_000))
    sample_data.mark_as_read(recipient)


def _preview_merge(key: str) -> MergePreview:
    name = key.removeprefix(f"row:{PROJECT}-wt-")
    folder = find_folder(name, PROJECT)
    shown = UserConfirmedMergePlan(key, name, folder, f"/src/{PROJECT}", f"wt/{name}", "1" * 40, "main", check=CHECK)
    facts = (("Check", CHECK), ("Ends", f"{PROJECT}/{name}"), ("Removes", f"Branch wt/{name} and {folder}"))
    digest = MergeDigest(ends=f"{PROJECT}/{name}", routine=(1, 2), commands=(0,))
    title = f"Merge wt/{name} into main"
    variants = tuple(
        MergeVariantPreview(method, clean, False, title, facts, removes_worktree=clean, digest=digest)
        for method in ("merge", "squash", "rebase")
        for clean in (True, False)
    )
    return MergePreview(
        key,
        f"{PROJECT}/{name}",
        folder,
        shown,
        descriptions=variants,
        default_method="merge",
        branches=("main",),
        are_commands_approved=True,
    )
