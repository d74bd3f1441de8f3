"""The merge dialog's model: the merge plans, the user's choices, and the resulting text and requests. No I/O."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, NamedTuple

from textual.content import Content

from sot_tui.base.git.landing import LandingForecast, describe_check, summarize_landing
from sot_tui.engine.client import ConfirmedMergeRequest, UserMergeOptions
from sot_tui.fleet.overview import quote_title
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.work.merge.plan import MERGE, PULL_REQUEST, REBASE, SQUASH

if TYPE_CHECKING:
    from sot_tui.engine.client import MergePreview, MergeVariantPreview, UserConfirmedMergePlan

VERBS = {MERGE: "Merge", SQUASH: "Squash", REBASE: "Rebase", PULL_REQUEST: "Pull request"}
LABEL_CELLS = 12
_MAX_FACT_LINES, _MAX_OUTCOME_LINES = 12, 5

_LINES = Content("\n")


class PlannedMerge(NamedTuple):
    """The planned merge of one agent's branch, with the options currently chosen in the merge dialog."""

    preview: MergePreview
    shown: UserConfirmedMergePlan
    description: MergeVariantPreview

    @property
    def has_commits_or_removes_worktree(self) -> bool:
        return self.description.has_commits or self.description.removes_worktree


@dataclass
class MergeProposal:
    """The merge plans for one or more agents, plus the options chosen for all of them, such as the merge method."""

    previews: tuple[MergePreview, ...] = ()
    method: str = ""
    clean: bool = True
    commits_leftovers: bool = False
    message: str = ""
    commit_messages: dict[str, str] = field(default_factory=dict)
    """The message for each agent's uncommitted work, by the agent's key."""
    deletes_ignored: bool = False
    files: tuple[str, ...] | None = None
    """The main checkout's files that the user has ticked; None until they change the choice."""
    shows_details: bool = False
    names: dict[str, str] = field(default_factory=dict)
    """What the list calls each agent."""

    def set_merge_previews(self, previews: tuple[MergePreview, ...]) -> None:
        """Replace the merge plans, keeping the options that the user has chosen. The first call sets their defaults."""
        self.previews = previews
        for preview in previews:
            self.commit_messages[preview.agent] = self.commit_messages.get(preview.agent) or preview.commit_message
        self.commits_leftovers |= self.is_in_place and bool(self.method)
        if not self.method and (planned := [preview for preview in previews if preview.shown]):
            self.method = planned[0].default_method
            if self.method not in VERBS or (self.method == PULL_REQUEST and not self.can_offer_pull_request):
                self.method = MERGE
            # Uncommitted files may be the user's own, or scratch files, so they are left out unless the merge is
            # pointless without them: an agent has nothing else, or has edited files since this commit failed the check.
            # Work that passed its check with them is merged as it passed.
            self.commits_leftovers = not self.has_commits or any(
                merge.preview.has_edits_since_failed_check
                or merge.preview.passed_with_uncommitted_files
                or (merge.shown.uncommitted and not merge.description.has_commits)
                for merge in self.planned_merges
            )

    def differs_apart_from_own_commit(self, previews: tuple[MergePreview, ...]) -> bool:
        """Return whether newer plans differ from these, other than by the commit that "commit first" asked for."""
        committing = [merge.shown for merge in self.planned_merges if merge.description.commits_leftovers]

        def is_expected(old: UserConfirmedMergePlan | None, new: UserConfirmedMergePlan | None) -> bool:
            if old and new and old != new and old in committing:
                return new == replace(
                    old, head=new.head, commit_count=old.commit_count + 1, uncommitted="", files=new.files
                )
            return old == new

        return len(previews) != len(self.previews) or not all(
            is_expected(old.shown, new.shown) for old, new in zip(self.previews, previews, strict=True)
        )

    @property
    def planned_merges(self) -> list[PlannedMerge]:
        method = MERGE if self.method == PULL_REQUEST else self.method
        return [
            PlannedMerge(preview, preview.shown, description)
            for preview in self.previews
            for description in preview.descriptions
            if preview.shown
            and (description.method, description.clean) == (method, self.clean)
            and description.commits_leftovers == (self.commits_leftovers and bool(preview.shown.uncommitted))
        ]

    @property
    def is_for_single_agent(self) -> bool:
        return len(self.previews) == 1

    @property
    def is_in_place(self) -> bool:
        """Whether files of the main checkout are committed to its own branch, and nothing is merged."""
        shown = self.previews[0].shown if self.is_for_single_agent else None
        return shown is not None and shown.branch == shown.target

    @property
    def has_ignored_files(self) -> bool:
        return any(preview.ignored_files for preview in self.previews)

    @property
    def has_commits(self) -> bool:
        return any(merge.description.has_commits for merge in self.planned_merges)

    @property
    def previews_with_uncommitted_work(self) -> list[MergePreview]:
        """The plans of the agents that have uncommitted work."""
        return [preview for preview in self.previews if preview.shown and preview.shown.uncommitted]

    @property
    def can_remove_a_worktree(self) -> bool:
        return any(
            description.removes_worktree and (self.commits_leftovers or not description.commits_leftovers)
            for preview in self.previews
            for description in preview.descriptions
        )

    @property
    def can_offer_pull_request(self) -> bool:
        return self.is_for_single_agent and self.previews[0].can_open_pull_request

    @property
    def target_branches_text(self) -> str:
        return ", ".join(dict.fromkeys(merge.shown.target for merge in self.planned_merges))

    @property
    def dialog_title(self) -> str:
        if not (merges := self.planned_merges):
            return "Merge"
        if self.method == PULL_REQUEST:
            return f"Pull request from {merges[0].shown.branch} into {self.target_branches_text}"
        if self.is_for_single_agent:
            return merges[0].description.title
        preposition = "onto" if self.method == REBASE else "into"
        return f"{VERBS[self.method]} {len(self.previews)} tasks {preposition} {self.target_branches_text}?"

    @property
    def is_summary(self) -> bool:
        """Whether several tasks are shown in a few lines, without the form."""
        return len(self.previews) > 1 and not self.shows_details

    @property
    def forecasts(self) -> dict[str, LandingForecast]:
        """What becomes of each of several tasks, with the options that are chosen now."""
        forecasts = {preview.agent: LandingForecast(problem=preview.error) for preview in self.previews}
        for preview, _, description in self.planned_merges:
            forecast = preview.forecast_if_committed if self.commits_leftovers else preview.forecast
            if forecast is None:
                warning = preview.warning_if_committed if self.commits_leftovers else preview.warning
                forecast = LandingForecast(problem=description.blocker or warning, has_changes=description.has_commits)
            elif not (forecast.stays or description.has_conflicts):  # some problems depend on the method
                forecast = forecast._replace(problem=description.blocker)
            forecasts[preview.agent] = forecast
        return forecasts

    @property
    def reason_no_merge_can_start(self) -> str:
        """Why no merge can start, or "". With several agents, one that cannot be merged does not block the others."""
        if self.is_for_single_agent and self.previews[0].error:
            return self.previews[0].error
        if self.method == PULL_REQUEST:
            return ""
        if self.is_for_single_agent and (
            blocker := "".join(merge.description.blocker for merge in self.planned_merges)
        ):
            return blocker
        unnamed = [
            item.name for item in self.previews_with_uncommitted_work if not self.commit_messages[item.agent].strip()
        ]
        return f"Write a commit message for {unnamed[0]}" if self.commits_leftovers and unnamed else ""

    def build_merge_requests(self) -> tuple[ConfirmedMergeRequest, ...]:
        message = self.message.strip() if self.is_for_single_agent and self.method == SQUASH else ""
        return tuple(
            ConfirmedMergeRequest(
                merge.shown,
                UserMergeOptions(
                    self.method,
                    self.clean,
                    self.commit_messages[merge.preview.agent].strip() if merge.description.commits_leftovers else "",
                    message,
                    merge.description.removes_worktree,
                ),
            )
            for merge in self.planned_merges
            if merge.has_commits_or_removes_worktree
        )

    # -- text ----------------------------------------------------------------------------------------------------------

    @property
    def _labelled_setup_and_check_commands(self) -> list[tuple[str, str]]:
        facts: list[tuple[str, str]] = []
        for merge in self.planned_merges:
            if self.is_summary and merge.preview.are_commands_approved:
                continue
            commands = merge.description.get_digest().commands
            facts += [fact for position, fact in enumerate(merge.description.facts) if position in commands]
        return list(dict.fromkeys(facts))

    def explain_how_to_include_uncommitted_files(self) -> str:
        if self.is_in_place:
            return "To include them, tick them"
        action = "merge again" if self.commits_leftovers else f"press {key_label_for('commit', KeyContext.MERGE)}"
        return f"To include uncommitted files, {action}"

    def do_check_commands_fit_on_screen(self, width: int, rows: int) -> bool:
        """Return whether the set-up and check commands are fully visible in the merge plan's first `rows` lines."""
        heights = [
            len(show.format_with_hanging_indent(*fact, width, LABEL_CELLS, _MAX_FACT_LINES + 1).split())
            for fact in self._labelled_setup_and_check_commands
        ]
        return sum(heights) <= rows and max(heights, default=0) <= _MAX_FACT_LINES

    def render_outcome(self, width: int) -> Content:
        """Render the sentences that lead the dialog. Several merges have a summary in the plan instead."""
        merges = self.planned_merges if self.is_for_single_agent and self.method != PULL_REQUEST else []
        return self._render_outcome_of(merges[0], width) if merges else Content("")

    def _render_outcome_of(self, merge: PlannedMerge, width: int) -> Content:
        text = "" if self.shows_details else _describe_outcome(merge.description, merge.shown.target)
        return show.format_with_hanging_indent("", text, width, 0, _MAX_OUTCOME_LINES) if text else Content("")

    def render_plan(self, width: int) -> Content:
        """Render the merge plan for the dialog.

        For several agents, it shows the commands that the user has not approved, a summary, and on request the details.
        """

        def render_labelled_details(facts: list[tuple[str, str]]) -> list[Content]:
            return [show.format_with_hanging_indent(*fact, width, LABEL_CELLS, _MAX_FACT_LINES) for fact in facts]

        if self.method == PULL_REQUEST:
            return show.make_sanitized_content(
                "The next step shows what will be pushed, and lets you edit the text.", "$second"
            )
        merges, commands = self.planned_merges, self._labelled_setup_and_check_commands
        lines = render_labelled_details(commands) + ([] if self.is_for_single_agent else self._render_summary(width))
        for merge in () if self.is_summary else merges:
            if not self.is_for_single_agent:
                heading = show.sanitize(f"{merge.preview.name}: {merge.description.title}")
                lines += [
                    Content(""),
                    show.render_titled_divider(show.fit_to_width(heading, width - 4).rstrip(), width),
                    *filter(None, [self._render_outcome_of(merge, width)]),
                ]
            lines += render_labelled_details(
                [fact for fact in self._list_labelled_plan_details(merge) if fact not in commands]
            )
        return _LINES.join(lines)

    def _list_labelled_plan_details(self, merge: PlannedMerge) -> list[tuple[str, str]]:
        """Return the (label, text) lines that describe a planned merge. Of several, the summary has the conflicts."""
        digest = merge.description.get_digest()
        hidden = {
            *(() if self.shows_details else digest.routine),
            *(() if self.is_for_single_agent else digest.conflicts),
        }
        facts = [fact for position, fact in enumerate(merge.description.facts) if position not in hidden]
        return [("Warning", merge.preview.doubts), *facts] if merge.preview.doubts else facts

    def _render_summary(self, width: int) -> list[Content]:
        forecasts, merges = self.forecasts, self.planned_merges
        names = {item.agent: quote_title(self.names.get(item.agent) or item.name) for item in self.previews}
        secs = max((merge.preview.check_secs for merge in merges), default=0)
        check = describe_check(is_checked=any(merge.shown.check for merge in merges), secs=secs)
        is_together = all(merge.preview.forecast for merge in merges)
        lines = summarize_landing(forecasts, names, check if is_together else "in turn, as that machine's version does")
        landing = [merge for merge in merges if not forecasts[merge.preview.agent].stays]
        notes = [f"{names[merge.preview.agent]}: {merge.preview.doubts}" for merge in landing if merge.preview.doubts]
        if left_out := sum(bool(merge.shown.uncommitted) and not self.commits_leftovers for merge in landing):
            key = key_label_for("commit", KeyContext.MERGE)
            notes.append(
                f"The uncommitted files of {show.pluralize(left_out, 'task')} are left out; {key} includes them"
            )
        if removed := sum(merge.description.removes_worktree for merge in landing):
            notes.append(f"Then removes {show.pluralize(removed, 'worktree')}, and ends the agents there")
        return [
            *(
                show.format_with_hanging_indent(f"{count:>3}", text, width, 4, _MAX_FACT_LINES, "b")
                for count, text in lines
            ),
            *(show.format_with_hanging_indent("", note, width, 0, 3).stylize_before("$second") for note in notes),
        ]


def _describe_outcome(plan: MergeVariantPreview, target: str) -> str:
    """Return what the target gains and what becomes of the worktree. Empty if it is blocked or only commits."""
    digest, sentences = plan.get_digest(), []
    if plan.blocker or digest.is_in_place:
        return ""
    if digest.added:
        commits, size = digest.added
        sentences.append(f"Adds {commits} to {target} ({size}).")
    elif plan.commits_leftovers:
        sentences.append(f"Adds the uncommitted work to {target}.")
    if plan.removes_worktree:
        ends = f", and ends {digest.ends}" if digest.ends else ""
        sentences.append(f"Removes the branch and its worktree{ends}.")
    else:
        sentences.append("Keeps the branch and its folder.")
    return " ".join(sentences)
