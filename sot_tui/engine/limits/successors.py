"""Hands an agent's work over to a successor in the same terminal, which so keeps its line, address and queue.

The first agent has exited before the successor starts. The hand-over is complete once the successor has taken its first
prompt; if it ends before that, the first agent resumes. A restarted engine goes on from the journal's step.
"""

import asyncio
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial

from msgspec.structs import asdict

from sot_tui.agents import arguments, catalog, conversations, custom_agents
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.installed import find_installed_program
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.base.text import sanitize_line
from sot_tui.engine.client import UNSENT_PROMPT, EventTopic, HandOverPlan, HandOverWork, SavedDraft
from sot_tui.engine.features import add_service
from sot_tui.engine.limits import hand_over_notes
from sot_tui.engine.limits.hand_over_journal import (
    PROMPTING,
    RETURNING,
    STARTING,
    STOPPING,
    AgentLaunch,
    HandOver,
    HandOverJournal,
)
from sot_tui.engine.mail.user_store import open_user_store
from sot_tui.engine.prompts.dispatcher import PromptDispatcher, validate_prompt_text
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals import launch, sandboxing
from sot_tui.engine.terminals.agent_processes import is_start_held_up
from sot_tui.engine.terminals.capsule import run_folder
from sot_tui.engine.terminals.conversation_excerpts import hand_over_folder
from sot_tui.engine.terminals.environment import agent_accounts, agent_shell, environment_origin
from sot_tui.engine.terminals.resume import resuming
from sot_tui.engine.terminals.row import FINAL_PHASES, Row, TerminalRequestRefused
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import labels
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.states import State
from sot_tui.git.reviews.reviewer_run import locate_agent
lazy from sot_tui.agents.definition import Argv
lazy from sot_tui.agents.project_rules import AgentInProject
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.prompts.queues import PromptQueueStore
lazy from sot_tui.fleet.agent_view import AgentView

START_SECS = 120.0
"""How long a successor may show no sign of life. Time at a dialog does not count."""
_POLL_SECS = 0.2


class TerminalGoneError(RefusedError):
    """The user has removed the terminal."""


class HandOverService:
    """Plans and accepts hand-overs, and takes each one through its steps in a task of its own.

    The progress is kept in `HandOverJournal`. Only the requesting dashboard's pid is held in memory.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._in_thread = core.pool.run
        self._journal = core.get(HandOverJournal)
        self._terminals = core.get(TerminalServices)
        self._prompts = core.get(PromptDispatcher)
        self._requested = asyncio.Event()
        self._request_lock = asyncio.Lock()
        self._callers: dict[str, int] = {}
        """The pid of the dashboard whose environment the successor gets, by terminal."""

    # -- commands, which raise RefusedError ----------------------------------------------------------------------------

    async def plan(self, row_id: str, caller_pid: int) -> HandOverPlan:
        await self._journal.load()
        row, agent = self._find(row_id)
        if row.agent == catalog.SHELL.key:
            raise RefusedError("Only an agent that was started here can hand over")
        if row.id in self._journal.contents:
            raise RefusedError(f"{self._name(row.id)} is already being handed over")
        if os.path.realpath(agent.work_folder) != os.path.realpath(row.root):  # noqa: ASYNC240  (two local paths)
            raise RefusedError(f"It has moved to {agent.work_folder}. End it, and start another agent there")
        successors = await self._in_thread(self._list_successors, row, caller_pid)
        notes = f"{hand_over_folder(self._core.environ, row.id)}/{row.run[-6:] or 'notes'}.md"
        return HandOverPlan(successors, hand_over_notes.build_first_prompt(agent, notes), notes)

    async def request(self, command: HandOverWork) -> str:
        """Begin a hand-over, and return a sentence that says so."""
        async with self._request_lock:
            plan = await self.plan(command.row, command.caller_pid)
            row, agent = self._find(command.row)
            if _is_sandboxed(row) and not get_adapter(command.agent).load_sandbox():
                raise RefusedError(f"This work runs in a sandbox, and '{command.agent}' has none")
            if command.agent not in plan.successors:
                raise RefusedError(f"'{command.agent}' is not installed, or cannot be prompted")
            if command.notes not in {"", plan.notes}:
                raise RefusedError("The agent was restarted meanwhile; nothing was changed")
            prompt = validate_prompt_text(command.prompt or plan.prompt)
            first = AgentLaunch(row.agent, row.account, row.arguments, row.program)
            # The same agent keeps its account and options. Another would not understand them, and gets its defaults.
            successor = first if command.agent == first.agent else AgentLaunch(command.agent)
            if successor is not first and _is_sandboxed(row):
                successor = await self._confine(row, successor, command.caller_pid)
            successor = _allow_reading(successor, os.path.dirname(plan.notes))
            try:
                denied = await self._write_notes(row, agent, successor, plan.notes, command.caller_pid)
            except (OSError, SotError) as error:
                raise RefusedError(f"Its conversation could not be passed on: {describe_error(error)}") from error
            hand_over = HandOver(
                row=row.id,
                first=first,
                successor=successor,
                prompt_id=os.urandom(16).hex(),
                prompt=prompt,
                suggested_prompt=plan.prompt,
                notes=plan.notes,
                resumes_first=not agent.end_reason,
            )
            self._callers[row.id] = command.caller_pid
            await self._journal.save(row.id, hand_over)
        self._requested.set()
        left_out = f", without the answers so far, as it may not read {sanitize_line(denied)}" if denied else ""
        return f"Handing {self._name(row.id)} over to {_agent_name(successor)}{left_out}"

    async def _confine(self, row: Row, successor: AgentLaunch, caller_pid: int) -> AgentLaunch:
        """Put a successor in its sandbox, once a trial has shown that it works here."""
        rows = self._terminals.require_rows()
        environ = await rows.restarts.choose_successor_environment(row.id, successor.agent, caller_pid)
        try:
            argv = await self._in_thread(_try_sandbox, self._core.home, environ, row.cwd, successor.agent)
        except SotError as error:
            raise RefusedError(f"The sandbox of {_agent_name(successor)} does not work: {error.message}") from error
        return successor.replace(arguments=argv)

    async def _write_notes(self, row: Row, agent: AgentView, successor: AgentLaunch, path: str, caller_pid: int) -> str:
        rows = self._terminals.require_rows()
        environ = await rows.restarts.choose_successor_environment(row.id, successor.agent, caller_pid)

        def locate(who: Row | AgentLaunch) -> AgentInProject:
            call = agent_shell.read_agent_shell(self._core.home, environ, row.cwd, who.agent, who.program).call
            chosen = agent_accounts.choose_account(catalog.get_agent_definition(who.agent), call.environ, who.account)
            return locate_agent(who.agent, chosen, (*call.arguments, *who.arguments), row.cwd)

        write = partial(hand_over_notes.write_notes, self._core, agent, path)
        return await self._in_thread(lambda: write(locate(row), locate(successor)))

    def _list_successors(self, row: Row, caller_pid: int) -> tuple[str, ...]:
        environ = self._read_environment(caller_pid)
        known = custom_agents.load_agent_definitions(self._core.home.disk, environ)
        installed = dict(launch.list_available_agents(known, environ))
        usable = [key for key in installed if key in catalog.BUILT_IN and key not in known.errors]
        return tuple(key for key in usable if get_adapter(key).load_sandbox() or not _is_sandboxed(row))

    # -- steps. Each returns the next, or None at the end --------------------------------------------------------------

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        await self._terminals.checked.wait()
        await self._journal.load()
        tasks: dict[str, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as group:
            while True:
                self._requested.clear()
                tasks = {row: task for row, task in tasks.items() if not task.done()}
                for row in self._journal.contents.keys() - tasks.keys():
                    tasks[row] = group.create_task(self._complete(row))
                mark_healthy()
                await self._requested.wait()

    async def _complete(self, row: str) -> None:
        steps = {STOPPING: self._stop_first, STARTING: self._start, PROMPTING: self._prompt, RETURNING: self._return}
        while hand_over := self._journal.contents.get(row):
            try:
                following = await steps[hand_over.step](hand_over)
            except TerminalGoneError:
                await self._withdraw_prompt(hand_over, "the agent was removed")
                following = None
            await self._journal.save(row, following)
        self._callers.pop(row, None)

    async def _stop_first(self, hand_over: HandOver) -> HandOver | None:
        await self._wait_for_delivery(hand_over.row)
        _, agent = self._find(hand_over.row)
        row = await self._terminals.require_rows().stop_agent(hand_over.row, "handed over", keeps_shells=True)
        if isinstance(row, TerminalRequestRefused):
            await self._withdraw_prompt(hand_over, row.message)
            self._report(hand_over, f"was not handed over: {row.message}", succeeded=False)
            return None
        # The notes now get the agent's last words. If that fails, those from the request are still there.
        if (agent.session and agent.session.transcript) or catalog.get_agent_definition(row.agent).conversation:
            with suppress(OSError, SotError):
                await self._write_notes(row, agent, hand_over.successor, hand_over.notes, self._callers.get(row.id, 0))
        conversation = await self._in_thread(self._find_conversation, row)
        await self._core.get(create_session_watcher).rescan_and_wait()  # so that no prompt goes to the old session
        return hand_over.replace(step=STARTING, run=row.run, conversation=conversation)

    async def _start(self, hand_over: HandOver) -> HandOver:
        rows = self._terminals.require_rows()
        (row, _) = self._find(hand_over.row)
        # An engine that was killed during this step may have started the successor already.
        if row.run == hand_over.run or row.agent != hand_over.successor.agent:
            changes = {**asdict(hand_over.successor), "agent_name": rows.addresses.get_mail_address(row)}
            if refused := await rows.restarts.replace_agent(
                row.id, changes, self._callers.get(row.id, 0), resumes=False
            ):
                return self._give_up(hand_over, self._find(row.id)[0].activation_error or refused.message)
        return hand_over.replace(step=PROMPTING)

    async def _prompt(self, hand_over: HandOver) -> HandOver | None:
        """Queue the successor's first prompt, and wait until it is taken.

        Give up if the successor ends or is silent.
        """
        queues = await self._wait_for_delivery(hand_over.row)
        await queues.put_task_first(hand_over.row, hand_over.prompt, hand_over.prompt_id, self._name(hand_over.row))
        notify_test_of_race_point("hand-over.queued")
        clock = self._core.home.clock
        silent_secs = 0.0
        while True:
            (row, agent) = self._find(hand_over.row)
            prompt = queues.read_text(hand_over.prompt_id)
            if prompt and row.phase in FINAL_PHASES:
                resumes = hand_over.resumes_first and not await self._in_thread(self._was_ended_by_user, row)
                return self._give_up(hand_over.replace(resumes_first=resumes), row.ended or row.activation_error)
            if not prompt or (silent_secs > START_SECS and agent.session):  # then its queue tells what is wrong
                break
            if silent_secs > START_SECS:
                return self._give_up(hand_over, f"it was not ready after {START_SECS:g} s")
            await asyncio.sleep(_POLL_SECS)
            if agent.status(clock.now()).reported in {State.BLOCKED, State.WORKING}:
                silent_secs = 0.0
            elif not await is_start_held_up(self._core, hand_over.row):
                silent_secs += _POLL_SECS
        # A "continue" that waits for the first agent's limit means nothing to its successor.
        await queues.withdraw_continue(hand_over.row)
        self._report(hand_over, f"was handed over to {_agent_name(hand_over.successor)}", succeeded=True)
        return None

    def _give_up(self, hand_over: HandOver, reason: str) -> HandOver:
        failure = f"{_agent_name(hand_over.successor)} did not start ({reason})"
        return hand_over.replace(step=RETURNING, run=self._find(hand_over.row)[0].run, failure=failure)

    async def _return(self, hand_over: HandOver) -> HandOver | None:
        """After a failed hand-over, give the terminal back to the first agent, and tell the user."""
        row, _ = self._find(hand_over.row)
        await self._withdraw_prompt(hand_over, hand_over.failure)
        async with self._prompts.open_queues_for_editing() as queues:
            await queues.hold_until_prompted(row.id, "the hand-over failed")
        is_restored = row.run != hand_over.run and row.agent == hand_over.first.agent
        refused = None if is_restored else await self._restore_first(hand_over)
        outcome = ""
        if refused:
            outcome = f". {_agent_name(hand_over.first)} was not resumed: {refused.message}"
        elif hand_over.resumes_first:
            outcome = f". {_agent_name(hand_over.first)} was resumed"
        self._report(hand_over, f"was not handed over: {hand_over.failure}{outcome}", succeeded=False)
        return None

    async def _restore_first(self, hand_over: HandOver) -> TerminalRequestRefused | None:
        rows = self._terminals.require_rows()
        core = self._core
        first = hand_over.first
        stopped = await rows.stop_agent(hand_over.row, "it did not start", keeps_shells=True)
        if isinstance(stopped, TerminalRequestRefused):
            return stopped
        folder = paths.row_folder(core.environ, hand_over.row)
        definition = catalog.get_agent_definition(first.agent)
        await self._in_thread(
            conversations.store_conversation_id, core.home, folder, first.agent, hand_over.conversation
        )
        changes = asdict(first)
        if (
            definition.farewell and hand_over.conversation
        ):  # it would be looked up in the last run, which is the successor's
            changes["past"] = conversations.PastConversation(
                hand_over.conversation, definition.config_folder(core.environ)
            )
        if not hand_over.resumes_first:
            return await rows.change_launch_settings(hand_over.row, **changes)
        return await rows.restarts.replace_agent(
            hand_over.row, changes, self._callers.get(hand_over.row, 0), resumes=True
        )

    # -- the queue -----------------------------------------------------------------------------------------------------

    async def _wait_for_delivery(self, row: str) -> PromptQueueStore:
        """Wait until the fate of a prompt that is being sent is recorded. The queue's worker bounds that time."""
        while True:
            async with self._prompts.open_queues_for_editing() as queues:
                if not queues.is_sending(make_terminal_agent_id(row)):
                    return queues
            await asyncio.sleep(_POLL_SECS)

    async def _withdraw_prompt(self, hand_over: HandOver, reason: str) -> None:
        """Take the successor's prompt out of the queue. If the user wrote any of it, it becomes a draft."""
        queues = await self._wait_for_delivery(hand_over.row)
        text = queues.read_text(hand_over.prompt_id) or hand_over.prompt
        if text != hand_over.suggested_prompt:
            draft = SavedDraft(UNSENT_PROMPT + hand_over.prompt_id, "", text, "Prompt for a hand-over", reason)
            save = partial(self._core.get(open_user_store).save_draft, draft)
            if error := await self._core.run_in_thread("storage", save):
                raise RefusedError(error)
        await queues.withdraw(hand_over.prompt_id)

    # -- look-ups ------------------------------------------------------------------------------------------------------

    def _find(self, row_id: str) -> tuple[Row, AgentView]:
        row = self._terminals.require_rows().find_terminal(row_id)
        agent = get_roster(self._core.fleet).find_in_terminal(row.id) if row else None
        if row is None or agent is None:
            raise TerminalGoneError("That agent is gone")
        return row, agent

    def _name(self, row: str) -> str:
        return labels.display_name(self._core.fleet, self._find(row)[1])

    def _report(self, hand_over: HandOver, predicate: str, *, succeeded: bool) -> None:
        self._core.log_event(EventTopic.NOTICE, f"{self._name(hand_over.row)} {predicate}", succeeded)

    def _read_environment(self, caller_pid: int) -> Mapping[str, str]:
        return environment_origin.resolve_agent_environment(self._core.home, self._core.environ, caller_pid)

    def _find_conversation(self, row: Row) -> str:
        home = self._core.home
        environ = self._read_environment(self._callers.get(row.id, 0))
        definition = catalog.get_agent_definition(row.agent)
        folder = paths.row_folder(self._core.environ, row.id)
        stored = None if definition.farewell else conversations.read_conversation_id(home, folder, row.agent)
        return stored or resuming.find_latest_conversation_id(home, row, definition, dict(environ), folder)

    def _was_ended_by_user(self, row: Row) -> bool:
        record = run_folder.read_run_record(self._core.home.disk, paths.row_folder(self._core.environ, row.id), row.run)
        return bool(record and record.reason)


def _is_sandboxed(row: Row) -> bool:
    return get_adapter(row.agent).find_sandbox(row.arguments) is not None


def _try_sandbox(home: CommHome, environ: Mapping[str, str], folder: str, agent: str) -> Argv:
    """Return the arguments that confine an agent. Raises RefusedError if they would not."""
    sandbox = get_adapter(agent).load_sandbox()
    table = custom_agents.load_agent_definitions(home.disk, environ).tables[agent]
    call = agent_shell.read_agent_shell(home, environ, folder, agent, "").call
    program = find_installed_program(table.replace(program=call.program or table.program), call.environ)
    if sandbox is None or not program:
        raise RefusedError("it is not installed")
    argv = sandboxing.add_sandbox(sandbox, table, call, ())
    sandbox.try_out(program, call.environ, folder)
    return argv


def _allow_reading(successor: AgentLaunch, notes_folder: str) -> AgentLaunch:
    definition = catalog.get_agent_definition(successor.agent)
    kept = arguments.select_arguments_for_restart(definition, successor.arguments)
    reading = tuple(word.replace("{folder}", notes_folder) for word in definition.allow_reading)
    return successor.replace(arguments=kept if set(reading) <= set(kept) else (*kept, *reading))


def _agent_name(agent: AgentLaunch) -> str:
    return catalog.get_agent_definition(agent.agent).name


add_service("hand-overs", lambda core, healthy: core.get(HandOverService).run(healthy))
