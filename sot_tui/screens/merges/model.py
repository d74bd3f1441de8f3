"""The merge dialog's model: the merge plans, the user's choices, and the requests that they result in. No I/O."""

from dataclasses import dataclass, field

from sot_tui.base.records import Record
from sot_tui.engine.client import (
    ConfirmedMergeRequest,
    MergePreview,
    MergeVariantPreview,
    UserConfirmedMergePlan,
    UserMergeOptions,
)
from sot_tui.fleet.overview import quote_title
from sot_tui.fleet.queries.branch_titles import replace_branches
from sot_tui.git.merges.pending.expectation import LandingForecast, format_landing_title
from sot_tui.git.merges.plan import MERGE, PULL_REQUEST, REBASE, SQUASH
from sot_tui.screens.actions import KeyContext, key_label_for

ONE_EACH = "each"
"""The choice of a pull request for each of several tasks, where `PULL_REQUEST` sends them as one."""
VERBS = {MERGE: "Merge", SQUASH: "Squash", REBASE: "Rebase", PULL_REQUEST: "Pull request", ONE_EACH: "One each"}
GO_ON = "Go on"
"""The confirm button's label when confirming merges nothing yet, and only opens the next dialog."""


class PlannedMerge(Record):
    """The planned merge of one agent's branch, with the options currently chosen in the merge dialog."""

    preview: MergePreview
    shown: UserConfirmedMergePlan
    description: MergeVariantPreview

    @property
    def has_commits_or_removes_worktree(self) -> bool:
        return self.description.has_commits or self.description.removes_worktree


@dataclass
class MergeDialogModel:
    """The merge plans for one or more agents, plus the options chosen for all of them, such as the merge method.

    The engine sends one preview for each agent. A preview describes the variants of the merge, by method, clean-up and
    whether uncommitted files ("leftovers") are committed first, so `planned_merges` only has to pick the variant that
    matches the options. A preview's `shown` is the plan that the user confirms, and is None if the agent cannot be
    merged.
    """

    previews: tuple[MergePreview, ...] = ()
    method: str = ""
    """Empty until the first plans have arrived and the defaults are chosen."""
    keeps_own_methods: bool = False
    """The user has chosen no method, so that each project's tasks land by that project's."""
    clean: bool = True
    commits_leftovers: bool = False
    message: str = ""
    commit_messages: dict[str, str] = field(default_factory=dict)
    """The message for each agent's uncommitted work, by the agent's key."""
    deletes_ignored: bool = False
    """Whether the clean-up may delete ignored files that would otherwise keep a worktree."""
    files: tuple[str, ...] | None = None
    """The main checkout's files that the user has ticked; None until they change the choice."""
    shows_details: bool = False
    names: dict[str, str] = field(default_factory=dict)
    """What the list calls each agent."""
    titled: set[str] = field(default_factory=set)
    """The agents whose entry in `names` is the title of a task."""
    other_titles: dict[str, str] = field(default_factory=dict)
    """The titles of the tasks that these build on, by branch."""
    is_planned_for_request: bool = False
    """Whether `previews` are the plans of a combined pull request."""
    carried: set[str] = field(default_factory=set)
    """Agents that the user did not select, but whose work is in the combined pull request that is being updated.

    Their uncommitted files are never committed.
    """
    unchanged: set[str] = field(default_factory=set)
    """Accepted tasks that changed nothing. The user did not select them; the landing only cleans them up."""

    def get_name(self, preview: MergePreview) -> str:
        return self.names.get(preview.agent) or preview.name

    def _is_called_by_title(self, preview: MergePreview, plan: UserConfirmedMergePlan) -> bool:
        """Return whether a task's title replaces its branch in texts. A target such as `main` keeps its own name."""
        return preview.agent in self.titled and plan.branch != plan.target

    def name_tasks_in(self, text: str) -> str:
        """Return a text from the engine with the tasks' titles in place of their branches."""
        titles = {
            preview.shown.branch: self.get_name(preview)
            for preview in self.previews
            if preview.shown and self._is_called_by_title(preview, preview.shown)
        }
        return replace_branches(text, self.other_titles | titles)

    def format_heading(self, merge: PlannedMerge) -> str:
        """Return a plan's heading, with the task's title in place of its branch."""
        heading = merge.description.title
        if not self._is_called_by_title(merge.preview, merge.shown):
            return heading
        title = quote_title(self.get_name(merge.preview))
        # The spaces make the branch match only as a whole word, even at either end of the heading.
        heading = f" {heading} ".replace(f" {merge.shown.branch} ", f" {title} ", 1).strip()
        return replace_branches(heading, self.other_titles)

    def set_merge_previews(self, previews: tuple[MergePreview, ...]) -> None:
        """Replace the merge plans, keeping the options that the user has chosen. The first call sets their defaults."""
        # A task in `unchanged` is included only to be cleaned up, so it is dropped if that turns out to be impossible.
        self.previews = tuple(
            preview for preview in previews if preview.agent not in self.unchanged or _is_only_removed(preview)
        )
        for preview in self.previews:
            if not self.commit_messages.get(preview.agent):
                self.commit_messages[preview.agent] = preview.commit_message_if_shown or preview.commit_message
        is_first_plan = not self.method
        if is_first_plan:
            self.keeps_own_methods = True
        if self.keeps_own_methods:
            self._leave_out_projects_with_requests()
        mergeable = [preview for preview in self.previews if preview.shown]
        if mergeable and is_first_plan:
            self.method = _choose_default_method(mergeable)
            # Uncommitted files may be the user's own, or scratch files, so they are left out unless there is a reason.
            self.commits_leftovers = not self.has_commits or any(map(_needs_leftovers, self.planned_merges))

    def choose_method(self, method: str) -> None:
        """Use one method for all the tasks, whatever their projects."""
        self.method = method
        self.keeps_own_methods = False

    def _group_by_project(self) -> dict[str, list[MergePreview]]:
        projects: dict[str, list[MergePreview]] = {}
        for preview in self.previews:
            if preview.shown:
                projects.setdefault(preview.shown.repository, []).append(preview)
        return projects

    def _leave_out_projects_with_requests(self) -> None:
        """One dialog cannot both merge and push. If it would have to, it merges, and the pull requests come next."""
        projects = self._group_by_project().values()
        sent = [previews for previews in projects if any(item.default_method == PULL_REQUEST for item in previews)]
        if len(sent) == len(projects):
            return
        agents = {preview.agent for previews in sent for preview in previews}
        error = f"Its project lands by pull request, so press {key_label_for('merge')} again afterwards"
        self.previews = tuple(
            preview.replace(shown=None, error=error) if preview.agent in agents else preview
            for preview in self.previews
        )

    @property
    def methods_by_project(self) -> dict[str, str]:
        """The method of each project's tasks, by its main checkout."""
        is_local = self.method in {MERGE, SQUASH, REBASE}
        projects = self._group_by_project()
        if not (self.keeps_own_methods and is_local and len(projects) > 1):
            return dict.fromkeys(projects, self.method)
        return {project: _choose_default_method(previews) for project, previews in projects.items()}

    def differs_apart_from_own_commit(self, previews: tuple[MergePreview, ...]) -> bool:
        """Return whether newer plans differ from these, other than by the commit that "commit first" asked for.

        That commit stays on the branch even if the merge then fails, so the next plan is expected to have it.
        """
        committing = [merge.shown for merge in self.planned_merges if merge.description.commits_leftovers]

        def is_expected(old: UserConfirmedMergePlan | None, new: UserConfirmedMergePlan | None) -> bool:
            if old == new:
                return True
            if old is None or new is None or old not in committing:
                return False
            committed = old.replace(head=new.head, commit_count=old.commit_count + 1, uncommitted="", files=new.files)
            return new == committed

        if len(previews) != len(self.previews):
            return True
        return not all(is_expected(old.shown, new.shown) for old, new in zip(self.previews, previews, strict=True))

    @property
    def planned_merges(self) -> list[PlannedMerge]:
        """The variant of each agent's merge that matches the chosen options."""
        # The engine describes no variant for a pull request, so the squash stands in for it.
        is_request = self.is_planned_for_request or self.method in {PULL_REQUEST, ONE_EACH}
        methods = self.methods_by_project
        merges = []
        for preview in self.previews:
            if not preview.shown:
                continue
            commits_leftovers = self.commits_leftovers and self.can_commit(preview)
            method = SQUASH if is_request else methods[preview.shown.repository]
            chosen_options = (method, self.clean, commits_leftovers)
            merges += [
                PlannedMerge(preview, preview.shown, variant)
                for variant in preview.descriptions
                if (variant.method, variant.clean, variant.commits_leftovers) == chosen_options
            ]
        return merges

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
        return [preview for preview in self.previews if self.can_commit(preview)]

    def can_commit(self, preview: MergePreview) -> bool:
        """Return whether an agent has uncommitted work that this dialog may commit."""
        return bool(preview.shown and preview.shown.uncommitted) and preview.agent not in self.carried

    def get_commit_message(self, merge: PlannedMerge) -> str:
        """Return the message for a task's uncommitted files, or "" if they are not committed."""
        return self.commit_messages[merge.preview.agent].strip() if merge.description.commits_leftovers else ""

    def get_added_subject(self, merge: PlannedMerge) -> str:
        """Return what a merge, squash or pull request adds to the commits' messages, unless the user has written it."""
        subject = merge.description.added_subject
        is_replaced = self._squash_message or subject == self.get_commit_message(merge)
        return "" if is_replaced else subject

    @property
    def _squash_message(self) -> str:
        # Text that was typed into a field that is hidden now must not be sent.
        has_field = self.is_for_single_agent and self.method == SQUASH
        return self.message.strip() if has_field else ""

    @property
    def can_remove_a_worktree(self) -> bool:
        """Whether a clean-up would remove any worktree. Variants that commit first count only if that is chosen."""
        variants = [variant for preview in self.previews for variant in preview.descriptions]
        if not self.commits_leftovers:
            variants = [variant for variant in variants if not variant.commits_leftovers]
        return any(variant.removes_worktree for variant in variants)

    @property
    def available_methods(self) -> list[str]:
        methods = [MERGE, SQUASH, REBASE]
        if any(preview.can_combine for preview in self.previews):
            methods.append(PULL_REQUEST)
            if not self.is_for_single_agent and not self.carried:
                methods.append(ONE_EACH)
        return methods

    @property
    def opens_pull_requests(self) -> bool:
        """Whether confirming opens each task's own pull request dialog, and queues nothing."""
        if self.method not in self.available_methods:
            return False
        if self.method == PULL_REQUEST:
            is_alone_on_github = self.is_for_single_agent and self.previews[0].uses_gh
            return is_alone_on_github and not self.is_planned_for_request
        return self.method == ONE_EACH

    @property
    def needs_request_plans(self) -> bool:
        """Whether the chosen method is a combined pull request, which is planned differently."""
        return self.method == PULL_REQUEST and self.method in self.available_methods and not self.opens_pull_requests

    @property
    def target_branches_text(self) -> str:
        return ", ".join(dict.fromkeys(merge.shown.target for merge in self.planned_merges))

    @property
    def dialog_title(self) -> str:
        """The dialog's question, for the chosen method and the number of tasks."""
        merges = self.planned_merges
        if not merges:
            return "Merge"
        if self.method == ONE_EACH:
            count = sum(preview.agent not in self.unchanged for preview in self.previews)
            return f"Open a pull request for each of {count} tasks?"
        if not self.is_for_single_agent:
            return f"{format_landing_title(self._named_method, self.forecasts.values(), self.target_branches_text)}?"
        merge = merges[0]
        if self.method != PULL_REQUEST:
            return self.format_heading(merge)
        if merge.preview.agent in self.titled:
            subject = f"for {quote_title(self.get_name(merge.preview))}"
        else:
            subject = f"from {merge.shown.branch}"
        return f"Pull request {subject} into {self.target_branches_text}"

    @property
    def _named_method(self) -> str:
        """The method that the title and the button name. "Merge" also stands for a mix."""
        return MERGE if len(set(self.methods_by_project.values())) > 1 else self.method

    @property
    def is_summary(self) -> bool:
        """Whether several tasks are shown in a few lines, without the form."""
        return len(self.previews) > 1 and not self.shows_details

    @property
    def forecasts(self) -> dict[str, LandingForecast]:
        """What becomes of each of several tasks, with the options that are chosen now."""
        # A task that cannot be merged has no planned merge, and keeps its error as its forecast.
        forecasts = {
            preview.agent: LandingForecast(problem=self.name_tasks_in(preview.error)) for preview in self.previews
        }
        for merge in self.planned_merges:
            forecast = self._get_forecast(merge)
            forecasts[merge.preview.agent] = forecast.replace(problem=self.name_tasks_in(forecast.problem))
        return forecasts

    @property
    def rivals(self) -> dict[str, tuple[str, ...]]:
        """For each task that conflicts with earlier tasks of this landing, their ids."""
        forecasts = self.forecasts
        opponents = {
            agent: tuple(other for other in forecast.conflicts_with if other in forecasts)
            for agent, forecast in forecasts.items()
        }
        return {agent: others for agent, others in opponents.items() if others}

    def _get_forecast(self, merge: PlannedMerge) -> LandingForecast:
        preview, description = merge.preview, merge.description
        for_method = next((item for item in preview.method_forecasts if item.method == description.method), None)
        if for_method is None:  # the task was planned alone
            return LandingForecast(problem=description.blocker, has_changes=description.has_commits)
        return for_method.forecast_if_committed if self.commits_leftovers else for_method.forecast

    @property
    def reason_no_merge_can_start(self) -> str:
        """Why no merge can start, or "". With several agents, one that cannot be merged does not block the others."""
        if self.is_for_single_agent and self.previews[0].error:
            return self.previews[0].error
        needs_review = self.is_for_single_agent and self.previews[0].needs_review
        if self.opens_pull_requests and not needs_review:
            return ""
        if self.method == PULL_REQUEST and self.method not in self.available_methods:
            key = key_label_for("method", KeyContext.MERGE)
            return f"This project lands by pull request, but has no remote to push to. {key} chooses another method"
        blocker = next((preview.request_blocker for preview in self.previews if preview.request_blocker), "")
        if blocker:
            return self.name_tasks_in(blocker)
        unseen = next(filter(None, map(self.explain_unseen_work, self.previews)), None)
        if unseen:
            return self.name_tasks_in(unseen)
        if self.is_for_single_agent:
            blocker = "".join(merge.description.blocker for merge in self.planned_merges)
            if blocker:
                return self.name_tasks_in(blocker)
        if self.commits_leftovers:
            for preview in self.previews_with_uncommitted_work:
                if not self.commit_messages[preview.agent].strip():
                    return f"Write a commit message for {self.get_name(preview)}"
        return ""

    def explain_unseen_work(self, preview: MergePreview) -> str | None:
        return preview.blocker_if_carried if preview.agent in self.carried else None

    @property
    def can_any_land(self) -> bool:
        if self.reason_no_merge_can_start:
            return False
        return self.is_for_single_agent or not all(forecast.stays for forecast in self.forecasts.values())

    @property
    def confirm_label(self) -> str:
        """What confirming does, unless it repeats a merge that has failed."""
        none_can_land = not self.is_for_single_agent and all(forecast.stays for forecast in self.forecasts.values())
        if none_can_land:
            return GO_ON  # to the dialog from which they are sent back to their agents
        if self.method == ONE_EACH:
            return GO_ON  # to the first task's own plan
        if self.needs_request_plans:
            return "Push"
        return VERBS.get(self._named_method, "")

    def explain_why_option_unavailable(self, name: str) -> str:
        """Return why the dialog's action `name` has nothing to change in these plans, or ""."""
        match name:
            case "details" if not self.planned_merges:
                return "There are no more details"
            case "method" if not self.has_commits:
                return "There is nothing to merge"
            case "commit" if not self.previews_with_uncommitted_work:
                return "Everything is committed"
            case "set_up_project" if not self.previews or not self.previews[0].folder:
                return "That agent has no folder here"
            case "target" if not any(preview.branches for preview in self.previews):
                return "There is no other branch"
            case "undo" if not self.folder_to_undo:
                return "Select one agent to undo a merge"
            case _:
                return ""

    @property
    def folder_to_undo(self) -> str:
        """The folder of the selected agent, or "" if several are selected. Agents in `carried` do not count."""
        chosen = [preview for preview in self.previews if preview.agent not in self.carried]
        return chosen[0].folder if len(chosen) == 1 else ""

    def build_merge_requests(self) -> tuple[ConfirmedMergeRequest, ...]:
        """Return what confirming sends to the merge queue. Merges that would have no effect are left out."""
        return tuple(
            ConfirmedMergeRequest(merge.shown, self._build_options(merge))
            for merge in self.planned_merges
            if merge.has_commits_or_removes_worktree
        )

    def _build_options(self, merge: PlannedMerge) -> UserMergeOptions:
        return UserMergeOptions(
            method=self.methods_by_project[merge.shown.repository],
            clean=self.clean,
            commit_message=self.get_commit_message(merge),
            message=self._squash_message,
            removal_shown=merge.description.removes_worktree,
        )

    def explain_how_to_include_uncommitted_files(self) -> str:
        if self.is_in_place:
            return "To include them, tick them"
        action = "merge again" if self.commits_leftovers else f"press {key_label_for('commit', KeyContext.MERGE)}"
        return f"To include uncommitted files, {action}"


def _choose_default_method(previews: list[MergePreview]) -> str:
    methods = [preview.default_method for preview in previews if preview.default_method in VERBS]
    if PULL_REQUEST in methods:
        return PULL_REQUEST
    # A task with nothing to merge always says "merge", whatever its project's method is, so any other wins.
    return next((method for method in methods if method != MERGE), MERGE)


def _needs_leftovers(merge: PlannedMerge) -> bool:
    """Return whether there is a reason to commit an agent's uncommitted files by default.

    There is if they are all its work, if they may fix the check that its last commit failed, or if the work was
    accepted or passed its check with them.
    """
    if merge.preview.is_accepted and merge.shown.uncommitted:
        return True
    has_nothing_else = bool(merge.shown.uncommitted) and not merge.description.has_commits
    return has_nothing_else or merge.preview.has_edits_since_failed_check or merge.preview.passed_with_uncommitted_files


def _is_only_removed(preview: MergePreview) -> bool:
    """Return whether a task has no work at all, and its worktree can be removed."""
    shown = preview.shown
    is_empty = shown is not None and not (shown.commit_count or shown.uncommitted)
    return is_empty and any(description.removes_worktree for description in preview.descriptions)
