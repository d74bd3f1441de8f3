"""At home: has a server make a plan for one of our projects. It blocks, and raises SotError or OSError.

Home reads the list, and knows which lines have run here. The server knows its agents, its set-up and its own tasks.
A preview sends no commit.
"""

import os
from collections.abc import Sequence

from sot_tui.agents.prompts.attachments import AttachmentStore
from sot_tui.base.errors import RefusedError
from sot_tui.base.plurals import pluralize
from sot_tui.command_types.copy_values import SurveyQuestion
from sot_tui.engine.client import PlanTasks, TaskPlan, UploadAttachment
from sot_tui.fleet.planned.warnings import servers as server_warnings
from sot_tui.fleet.planned.warnings.project import BASE_FAILS, BASE_LACKS, FILES, NOT_APPROVED, SETUP
from sot_tui.servers import first_copy, guards, links, plan_warnings, secrets, sending
from sot_tui.servers.links import Link
from sot_tui.servers.sending import ProjectBranch
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning
lazy from sot_tui.servers.connection import Server


def forward_plan(server: Server, request: PlanTasks, draft: TaskPlan, attachment_tags: Sequence[str]) -> TaskPlan:
    """Return the server's plan, with what only home knows. `draft` is how the request would be planned here."""
    branch = sending.find_branch(request.root, request.base)
    link = links.find_link_of_project(os.environ, branch.project, server.name)
    if link is None and request.preview:
        return _preview_without_copy(server, branch, draft)
    link = link or sending.require_link(request.root, server.name)
    files = secrets.list_copied_files(branch.project)
    question = SurveyQuestion(link.copy, branch.name, files.sendable)
    if request.preview:
        server.require_git()  # a dry run gives the same verdict as the plan
    else:
        sending.send_branch(server, link, branch)
        _upload_attachments(server, attachment_tags)
    survey = sending.survey_copy(server, link, question)
    is_current = survey.tip == branch.commit
    forwarded = _translate_paths(request, link, draft.tasks[0].root).replace(
        machine="",
        caller_pid=0,
        base=branch.name if survey.commits else "",
        try_base=request.try_base and is_current,
    )
    plan = _request_plan(server, forwarded)
    if not request.preview:
        sending.survey_copy(server, link, question)  # so that a plan here knows these lines
    own_warnings = (*plan_warnings.warn_of_copy(server, branch, files, survey), *_warn_of_files(draft))
    superseded = {FILES.topic} if is_current else {FILES.topic, BASE_FAILS.topic}
    if not survey.commits:  # the server has judged another branch in place of this one
        superseded.add(BASE_LACKS.topic)
    warnings = (*own_warnings, *(warning for warning in plan.warnings if warning.topic not in superseded))
    # The comparison has named each of home's commands that is not approved there.
    own_settings = guards.read_own_guards(branch.project).settings
    repeated = [NOT_APPROVED.get(key) for key, value in own_settings if value]
    warnings = tuple(warning for warning in warnings if warning not in repeated)
    if plan.base and not is_current:
        unsent = pluralize(first_copy.count_unsent_commits(branch, survey), "new commit")
        plan = plan.replace(base=f"your {branch.name}, which is sent with the plan ({unsent})")
    if plan.reading and draft.reading:  # the list keeps its path and text as they are here
        source = draft.reading.source.replace(run=plan.reading.source.run, nested=plan.reading.source.nested)
        plan = plan.replace(reading=plan.reading.replace(source=source))
    return plan.replace(warnings=warnings)


def _preview_without_copy(server: Server, branch: ProjectBranch, draft: TaskPlan) -> TaskPlan:
    folder = first_copy.locate_copy(server, branch).folder
    files = secrets.list_copied_files(branch.project)
    survey = server.survey(SurveyQuestion(folder, branch.name, files.sendable))
    about_list = (warning for warning in draft.warnings if warning.topic not in {FILES.topic, SETUP.topic})
    return draft.replace(
        message=f"The first plan creates {folder} there. Only then are its agents and its set-up examined.",
        base=f"your {branch.name}, which is sent with the plan",
        warnings=(*plan_warnings.warn_of_copy(server, branch, files, survey), *_warn_of_files(draft), *about_list),
    )


def _warn_of_files(draft: TaskPlan) -> list[PlanWarning]:
    """Only home can judge the files that the tasks refer to."""
    ignored = map(server_warnings.adapt_to_server, filter(SETUP.covers, draft.warnings))
    return [*filter(FILES.covers, draft.warnings), *ignored]


def _upload_attachments(server: Server, tags: Sequence[str]) -> None:
    store = AttachmentStore(server.home.disk, os.environ)
    for tag in tags:
        for part in store.split_for_upload(tag, tags):
            server.run(UploadAttachment(part))


def _translate_paths(request: PlanTasks, link: Link, root: str) -> PlanTasks:
    """Name the tasks' folder and the list's file as they are in the copy. The list's text is home's."""
    is_package = root.startswith(f"{link.project}/")
    request = request.replace(root=link.copy + (root.removeprefix(link.project) if is_package else ""))
    source = request.source
    if source and source.path:
        request = request.replace(source=source.replace(path=os.path.join(link.copy, source.path)))
    return request


def _request_plan(server: Server, request: PlanTasks) -> TaskPlan:
    plan = server.ask(request) if request.preview else server.run(request)
    if not plan.succeeded:
        raise RefusedError(f"On {server.name}: {plan.message}")
    return plan
