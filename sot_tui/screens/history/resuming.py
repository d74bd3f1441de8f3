"""Resumes or forks a past conversation as a new agent.

Asks the user how to proceed if, for example, its folder is in use or its worktree was removed.
"""

from collections.abc import Mapping, Sequence
from functools import partial

from sot_tui.agents.conversations import PastConversation
from sot_tui.base import paths
from sot_tui.base.task_text import make_unique, make_worktree_name
from sot_tui.engine.client import (
    ConversationSearchHit,
    CreateFolderForResume,
    CreateRow,
    FindAlternativeResumeFolders,
    FolderSuggestions,
    ListFolders,
)
from sot_tui.fleet import explanation
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.terminals import describe_how_program_ended, occupies_folder
from sot_tui.screens.dialogs.confirm import ChoiceDialog, ConfirmDialog, Dangerous
from sot_tui.screens.start_form.starter import start_with_free_worktree_name
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.fleet.values.terminals import RowSnapshot
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.window_state import MachineState


def find_open_session(machine_state: MachineState, hit: ConversationSearchHit) -> Session | None:
    """Return the running session that has this conversation open, preferring one in a dashboard terminal."""
    rows = machine_state.fleet.rows
    conversation_id = hit.id
    sessions = (
        session
        for session in machine_state.fleet.sessions.values()
        if session.id == conversation_id and not describe_how_program_ended(rows.get(session.row))
    )
    return max(sessions, key=lambda session: session.row in rows, default=None)


async def resume_conversation(
    screen: BaseScreen[None], hit: ConversationSearchHit, size: tuple[int, int], *, fork: bool
) -> str:
    """Resume or fork a conversation. Return the agent's list key, or an empty string if nothing was started."""
    machine_state = screen.machine_state
    session = None if fork else find_open_session(machine_state, hit)
    if session:
        if session.row in machine_state.fleet.rows:
            machine_state.show_success("This conversation is open here already")
            return make_terminal_agent_id(session.row)
        lines = (
            ("Where", explanation.describe_where_session_runs(session)),
            ("Fork", "Continues here in a copy."),
            ("Resume", "Close it there first, or two agents will write to one conversation."),
        )
        choice = await screen.push_screen_and_await_result(
            ChoiceDialog(
                screen.machine_state,
                "It is still open elsewhere",
                lines,
                "Fork",
                "Resume",
                focus_confirm=True,
            )
        )
        if not choice:
            return ""
        fork = choice == 1
    past = PastConversation(hit.id, hit.agent_folder, fork)
    default_name = "fork" if fork else "resumed"
    worktree_name = make_worktree_name(hit.title or hit.text) or default_name
    return await _start_agent_resuming_conversation(
        screen, CreateRow("", hit.folder, hit.agent, size=size, past=past), past, worktree_name
    )


async def _start_agent_resuming_conversation(
    screen: BaseScreen[None], original: CreateRow, past: PastConversation, worktree_name: str, *, may_move: bool = True
) -> str:
    """Choose a folder and start the agent there. Return its list key, or "" if nothing was started.

    If the engine refuses the folder because it holds sot-tui's own files, the user is offered another one. `may_move`
    is false on that second attempt, so the offer is made only once.
    """
    machine_state = screen.machine_state
    alternatives = await machine_state.client.run_command(FindAlternativeResumeFolders(original.root, past))
    if alternatives.error:
        machine_state.show_error(f"Not started: {alternatives.error}")
        return ""
    request = await _choose_resume_folder(
        screen, original, alternatives.repository, worktree_name, alternatives.way_back
    )
    if request is None:
        return ""
    names_before = {entry.identity: entry.name for entry in machine_state.agents_on_this_machine.entries.values()}
    result = await start_with_free_worktree_name(machine_state, request, partial(make_unique, worktree_name))
    if result.code == "state_root_inside_project" and may_move:
        folder = await _offer_to_create_resume_folder(screen, request.root, alternatives.substitute)
        if not folder:
            return ""
        return await _start_agent_resuming_conversation(
            screen, original.replace(root=folder), past, worktree_name, may_move=False
        )
    if not result.succeeded:
        machine_state.show_error(result.message)
        return ""
    machine_state.show_success(
        f"{'Forked' if past.fork else 'Resumed'} the conversation in "
        f"{_abbreviate_home(screen, result.worktree or request.root)}"
        f"{_describe_renamed_agents(machine_state, names_before)}"
    )
    return make_terminal_agent_id(result.row)


def _describe_renamed_agents(machine_state: MachineState, names_before: Mapping[str, str]) -> str:
    """Say which agents have a new name. An agent that starts here takes its folder's name from an outside one."""
    sentences = []
    for entry in machine_state.agents_on_this_machine.entries.values():
        old_name = names_before.get(entry.identity, entry.name)
        if old_name != entry.name:
            sentences.append(f". The other {old_name} is now {entry.name}")
    return "".join(sentences)


async def _choose_resume_folder(
    screen: BaseScreen[None], request: CreateRow, repository: str, worktree_name: str, way_back: str
) -> CreateRow | None:
    """Find a folder to resume a conversation in that exists, and ask the user what to do if it is in use.

    If the conversation's worktree was removed, `repository` is the folder to offer instead. Return `request` with the
    chosen folder, or None if there is none or the user cancels.
    """
    machine_state = screen.machine_state
    if repository:
        lines = (
            ("Was in", _abbreviate_home(screen, request.root)),
            ("Continue in", _abbreviate_home(screen, repository)),
            *([("Its work", way_back)] if way_back else []),
        )
        if not await screen.push_screen_and_await_result(
            ConfirmDialog(screen.machine_state, "Its worktree was removed", lines, "Continue", focus_confirm=True)
        ):
            return None
        request = request.replace(root=repository)
    folders = await machine_state.client.run_command(ListFolders(request.root))
    if not folders.project:
        missing_message = f"Its folder is not there. Create it to continue: {request.root}"
        machine_state.show_error(
            missing_message if request.root else "This conversation does not say which folder it was in"
        )
        return None
    rows = [row for row in machine_state.fleet.rows.values() if row.root == folders.project and not row.beside]
    running = [row for row in rows if occupies_folder(row)]
    if running:
        return await _ask_how_to_resume_in_occupied_folder(screen, request, running, folders, worktree_name)
    if len(rows) != 1:
        return request  # only the engine knows which of several terminals had this conversation
    (row,) = rows
    has_shell = any(other.beside == row.id for other in machine_state.fleet.rows.values())
    if has_shell or row.agent != request.agent:
        return request  # the engine replaces the ended row and keeps the shell
    return request.replace(instead_of=row.id)


async def _offer_to_create_resume_folder(screen: BaseScreen[None], old_folder: str, folder: str) -> str:
    """Offer to resume a conversation in a new folder, because its old one holds sot-tui's own files.

    Return the new folder's path, or "" if the user declines or it cannot be created.
    """
    lines = (
        ("Was in", f"{_abbreviate_home(screen, old_folder)}, which holds sot-tui's own files"),
        ("Continue in", _abbreviate_home(screen, folder)),
    )
    if not await screen.push_screen_and_await_result(
        ConfirmDialog(screen.machine_state, "It needs a folder of its own", lines, "Continue", focus_confirm=True)
    ):
        return ""
    outcome = await screen.machine_state.client.run_command(CreateFolderForResume(folder))
    screen.machine_state.show_command_result(outcome)
    return folder if outcome.succeeded else ""


def _abbreviate_home(screen: BaseScreen[None], folder: str) -> str:
    return paths.abbreviate_home(folder, screen.machine_state.fleet.user_home)


async def _ask_how_to_resume_in_occupied_folder(
    screen: BaseScreen[None],
    request: CreateRow,
    running: Sequence[RowSnapshot],
    folders: FolderSuggestions,
    worktree_name: str,
) -> CreateRow | None:
    """Ask how to resume a conversation where other agents are running. Return the request, or None if cancelled."""
    names = [_name_terminal(screen.machine_state, row) for row in running]
    explanations: dict[str, str] = {}
    requests: dict[str, CreateRow] = {}

    def offer(verb: str, text: str, chosen: CreateRow) -> None:
        explanations[verb] = text
        requests[verb] = chosen

    if folders.in_git:
        offer(
            "Worktree",
            "Continues in a new worktree, without the changes that are not committed.",
            request.replace(worktree=worktree_name),
        )
    offer(
        Dangerous("Replace"),
        f"Ends {names[0]} and its idle shells, and continues in its place. No conversation is deleted.",
        request.replace(instead_of=running[0].id),
    )
    if folders.can_share:
        offer(
            "Share",
            "Continues in this folder too. The agents work on the same files.",
            request.replace(shares_folder=True),
        )
    question = f"{' and '.join(names)} {'is' if len(names) == 1 else 'are'} already running in this folder"
    verbs = list(requests)
    choice: int = await screen.push_screen_and_await_result(
        ChoiceDialog(screen.machine_state, question, tuple(explanations.items()), *verbs, focus_confirm=folders.in_git)
    )
    return requests[verbs[choice - 1]] if choice else None


def _name_terminal(machine_state: MachineState, row: RowSnapshot) -> str:
    line = machine_state.find_agent_list_entry(make_terminal_agent_id(row.id))
    return line.caption if line else row.label
