"""On a server: answers what a project's home asks about a folder. It changes nothing. Raises SotError or OSError."""

import hashlib
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress

from sot_tui.agents.definition import expand_home
from sot_tui.agents.prompts.prompt_file import read_prompt_file
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.text import short_hash
from sot_tui.command_types.copy_values import ServerTask, Survey, SurveyQuestion
from sot_tui.fleet.planned.task_file import TASK_FILE
from sot_tui.fleet.planned.values import MAX_TASKS
from sot_tui.git import copies, repos, runner
from sot_tui.git.branches import start_point
from sot_tui.git.copies import ProjectCopy
from sot_tui.git.merges import plan as plans, undo
from sot_tui.git.merges.pending import offers
from sot_tui.git.outcomes import judging
from sot_tui.git.outcomes.task_records import Outcome, TaskRecords
from sot_tui.notify import settings as push_settings
from sot_tui.servers import guards
from sot_tui.servers.shallow_clones import list_shallow_commits
lazy from sot_tui.agents.occupant import AgentOrShellInFolder
lazy from sot_tui.comm.home import CommHome

_LISTED_COMMITS = 200
_LISTED_TIPS = 500
_LISTED_TASKS = MAX_TASKS + 100
"""A whole list, and what is left of earlier ones. Home has learnt of older tasks before."""


def resolve_folder(folder: str, environ: Mapping[str, str]) -> str:
    """Return the real path of a folder that another machine names. A relative one is in the home folder."""
    if not folder.strip() or "\0" in folder:
        raise RefusedError("that is not the name of a folder")
    return os.path.realpath(expand_home(folder if folder.startswith(("/", "~")) else f"~/{folder}", environ))


def is_free(folder: str) -> bool:
    return not os.path.lexists(folder) or (os.path.isdir(folder) and not os.listdir(folder))


def fingerprint_list(path: str) -> str | None:
    """Return None if the file cannot be read as a list."""
    with suppress(SotError, OSError):
        return short_hash(read_prompt_file(path)) if os.path.isfile(path) else None
    return None


def digest_file(path: str) -> str | None:
    """Return None if it is no plain file, or cannot be read."""
    if os.path.isfile(path) and not os.path.islink(path):
        with suppress(OSError), open(path, "rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()
    return None


def survey_folder(
    home: CommHome, environ: Mapping[str, str], question: SurveyQuestion, occupants: Sequence[AgentOrShellInFolder]
) -> Survey:
    folder = resolve_folder(question.folder, environ)
    has_phone = push_settings.read_push_target(home, environ) is not None
    survey = Survey(folder, is_free(folder), has_phone=has_phone)
    if not os.path.lexists(f"{folder}/.git"):
        return survey
    common = repos.find_common_git_folder(folder)
    survey = survey.replace(
        commits=_list_newest_commits(folder, question.branch),
        has_commits=bool(runner.read_git(folder, "for-each-ref", "--count=1", "refs/heads")),
        files=tuple(name for name in question.files if os.path.lexists(f"{folder}/{name}")),
        list_fingerprint=fingerprint_list(f"{folder}/{question.list_path}"),
    )
    copy = copies.read_copy(common)
    if copy is None:
        return survey
    if question.undo_commit and survey.tip and repos.is_known_ancestor(folder, question.undo_commit, survey.tip):
        survey = survey.replace(undo_blocker=undo.plan_undo(home, folder, occupants, is_for_home=True).blocker)
    records = judging.read_current_records(common)
    open_targets = {record.target for record in records if record.outcome is Outcome.OPEN}
    return survey.replace(
        open_targets=tuple(branch for branch in copy.sent if branch in open_targets or len(copy.sent) == 1),
        sent_files=tuple(
            (name, digest) for name, digest in copy.files.items() if digest_file(f"{folder}/{name}") == digest
        ),
        guards=guards.read_guards_of_copy(folder, copy),
        home=copy.home,
        project=copy.project,
        other_tips=_list_tips(folder, copy),
        shallow_commits=list_shallow_commits(folder),
        object_format=read_object_format(folder),
        own_commit_count=count_own_commits(folder, question.branch, copy.sent.get(question.branch)),
        offer=offers.read_offers(environ).get(folder),
        tasks=tuple(_list_tasks(home, environ, folder, records)[-_LISTED_TASKS:]),
    )


def read_object_format(folder: str) -> str:
    return runner.read_git(folder, "rev-parse", "--show-object-format")


def count_own_commits(folder: str, branch: str, *sent: str | None) -> int:
    """Count the commits of a copy's branch that none of the commits `sent` holds."""
    tip = plans.read_branch_tip(folder, branch)
    if not tip:
        return 0
    known = (f"^{commit}" for commit in sent if commit)
    return int(runner.read_git(folder, "rev-list", "--count", "--ignore-missing", tip, *known, "--"))


def _list_newest_commits(folder: str, branch: str) -> tuple[str, ...]:
    """List the commits from which a task would start. In a clone they may be those of the branch's upstream."""
    try:
        start = start_point.choose_start_point(folder, branch, may_fetch=False)
    except start_point.NoBaseError:
        return ()
    return tuple(runner.read_git(folder, "rev-list", f"--max-count={_LISTED_COMMITS}", start.commit, "--").split())


def _list_tips(folder: str, copy: ProjectCopy) -> tuple[str, ...]:
    tips = runner.read_git(folder, "rev-list", "--no-walk", "--ignore-missing", "--all", *copy.sent.values(), "--")
    return tuple(tips.split()[:_LISTED_TIPS])


def _list_tasks(home: CommHome, environ: Mapping[str, str], folder: str, records: TaskRecords) -> list[ServerTask]:
    """List the tasks that have a record, and then those that have yet to start. A task keeps its id when it starts."""
    tasks = {}
    for record in records:
        if record.keys:
            task_id = record.task_id or record.id
            tasks[task_id] = ServerTask(
                id=task_id,
                outcome=record.outcome,
                changed_at=record.changed_at,
                title=record.title,
                name=record.name,
                keys=record.keys,
                folder=records.get_folder(record),
                target=record.target,
                result=record.result,
            )
    for stored in TASK_FILE.load(home.disk, environ).tasks:
        task = stored.task
        if task.project == folder and task.id not in tasks:
            tasks[task.id] = ServerTask(
                task.id, Outcome.OPEN, task.planned_at, task.title, task.short_name, stored.keys
            )
    return list(tasks.values())
