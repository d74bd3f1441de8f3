"""Asks, before a plan or a server's landing, what a project's worktrees need.

Its commands are approved exactly as they are printed.
"""

from msgspec.structs import asdict

from sot_tui.base.text import sanitize_line
from sot_tui.cli.shared.console import print_stderr
from sot_tui.cli.shared.engine_start import connect_or_start_service
from sot_tui.cli.shared.planned.question import ask
from sot_tui.git.working_copy import question as questions
from sot_tui.git.working_copy.values import ProjectQuestion, ProjectRecipe
lazy from sot_tui.cli.shared.planned.connection import PlanConnection
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.command_types.machine_setup import AnswerProjectQuestion, ReadProjectQuestion

_FROM_PROJECT = "From this project's files and git settings (the check decides whether a task has passed):"


def settle_project(connection: PlanConnection, folder: str) -> None:
    """Ask the project's question if it is open, on the plan's machine."""
    question = _read_question(connection, folder)
    if question and _is_open(question):
        _print_question(_FROM_PROJECT, question)
        _ask_and_save(connection, folder, question.proposed, "Use these settings in this project's worktrees?")


def settle_project_before_sending(home: CommHome, folder: str, machine: str) -> ProjectRecipe | None:
    """Ask the question of a project that has never been set up, for both machines. Return what was accepted."""
    question = questions.read_question(folder, only_if_due=True)
    if not question.is_new:
        return None
    _print_question(_FROM_PROJECT, question)
    if not ask(f"Use these settings in this project's worktrees, here and on {machine}?"):
        return None
    connect_or_start_service(home).run(AnswerProjectQuestion(question.folder, question.proposed, try_base=False))
    return question.proposed


def settle_copy(connection: PlanConnection, folder: str, copy: str, machine: str, agreed: ProjectRecipe | None) -> None:
    """Offer to give the copy the settings of the project in `folder`. The user has just accepted `agreed` for it."""
    there = _read_question(connection, copy)
    own = questions.read_question(folder)
    if there is None:
        return
    question = there.prefer(own)
    if question.proposed == agreed:
        _save(connection, copy, agreed)
    elif own.is_new:  # there is nothing of the user's to offer, or they have just declined these very proposals
        return
    elif _is_open(there) or question.proposed != there.proposed:
        _print_question(f"For the project's copy on {machine} (the check decides whether a task has passed):", question)
        _ask_and_save(connection, copy, question.proposed, f"Use these settings on {machine}?")


def is_check_approved(connection: PlanConnection, folder: str) -> bool:
    """Return True also if that is unknown, since the next step then says what is wrong."""
    question = _read_question(connection, folder)
    return question is None or question.is_check_approved


def _read_question(connection: PlanConnection, folder: str) -> ProjectQuestion | None:
    return connection.engine.ask(ReadProjectQuestion(folder, only_if_due=True)).question


def _is_open(question: ProjectQuestion) -> bool:
    is_approved = question.is_setup_approved and question.is_check_approved and question.is_teardown_approved
    return question.is_new or not is_approved


def _print_question(heading: str, question: ProjectQuestion) -> None:
    print_stderr(heading)
    for name, value in asdict(question.proposed).items():
        if value:
            print_stderr(f"  {name:<9} {sanitize_line(value, len(value) + 1)}")
    for note in question.list_notes_for_terminal():
        print_stderr(sanitize_line(note, 600))


def _ask_and_save(connection: PlanConnection, folder: str, recipe: ProjectRecipe, question: str) -> None:
    is_accepted = ask(question)
    connection.renew()
    if is_accepted:
        _save(connection, folder, recipe)


def _save(connection: PlanConnection, folder: str, recipe: ProjectRecipe) -> None:
    connection.engine.run(AnswerProjectQuestion(folder, recipe, try_base=False))
