"""A hand-over runs one agent at a time, gives each only its own prompts, and goes back if the successor fails."""

import json
import os
from asyncio import sleep
from copy import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents import catalog, conversations
from sot_tui.agents.project_rules import AgentInProject
from sot_tui.agents.report import BLOCKED
from sot_tui.agents.sandboxes.claude import ClaudeSandbox
from sot_tui.agents.sandboxes.codex import CodexSandbox
from sot_tui.agents.transcripts.reading.entries import (
    ANSWER,
    CALL,
    PROMPT,
    REFUSED,
    ConversationExcerpt,
    TranscriptEntry as Entry,
)
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import HandOverWork, PlanHandOver
from sot_tui.engine.limits import continuing, hand_over_notes, successors
from sot_tui.engine.limits.hand_over_journal import RETURNING, STARTING, AgentLaunch, HandOver, HandOverJournal
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus
from sot_tui.engine.terminals.row import TerminalPhase, TerminalRequestRefused
from sot_tui.fleet.queue_file import AGENT_ENDED
from sot_tui.fleet.values.prompts import Continuation
from sot_tui.git.checks.results import CheckState, WorkCheck
from tests.prompts.prompt_scene import ENDED, SESSION, make_prompt
from tests.support.fake_system import EPOCH

__all__ = ["continuing"]  # importing it registers its handlers
pytestmark = [pytest.mark.guard, pytest.mark.shorten(successors, START_SECS=1.0)]

CONVERSATION = "11111111-2222-4333-8444-555555555555"
REQUEST = HandOverWork("api", "codex", "my words")
FIRST = AgentLaunch("claude", arguments=("--model", "opus"))
STOP = "stop"
START = "start codex"
RESUME = "resume claude --model opus"


class Restarts:
    """Stops and starts the agent in the engine's terminal. `actions` lists what it was asked to do."""

    def __init__(self, engine):
        self.engine = engine
        self.actions = []
        self.refused = set()
        self.successor = {}
        self.restarts = self.addresses = self
        self.changes = {}

    def update(self, **fields):
        self.engine.terminals.by_id["api"] = replace(self.engine.terminals.by_id["api"], **fields)
        return self.engine.terminals.by_id["api"]

    def _refuses(self, action):
        self.actions.append(action)
        return len(self.actions) in self.refused and TerminalRequestRefused("busy", "it is busy")

    def find_terminal(self, row):
        return self.engine.terminals.find_terminal(row)

    def get_mail_address(self, _row):
        return ""

    async def choose_successor_environment(self, *_):
        return os.environ

    async def stop_agent(self, _row, _reason, *, keeps_shells):
        if refusal := self._refuses(STOP if keeps_shells else "stop, with its shells"):
            return refusal
        self.engine.show(phase=ENDED)
        return self.update(phase=TerminalPhase.ENDED)

    async def replace_agent(self, _row, changes, _caller, *, resumes):
        self.changes = changes
        if refusal := self._refuses(
            " ".join(("resume" if resumes else "start", changes["agent"], *changes["arguments"]))
        ):
            return refusal
        state = {} if resumes else self.successor
        self.engine.show(agent=changes["agent"], **state)
        self.update(
            agent=changes["agent"], run=f"run{len(self.actions)}", phase=TerminalPhase(state.get("phase", "ready"))
        )
        return None

    async def change_launch_settings(self, _row, **changes):
        self.actions.append(f"choose {changes['agent']}")


@pytest.fixture
async def rows(engine, tmp_path, monkeypatch):
    """Start the hand-over service, with Codex installed."""
    (tmp_path / "codex").touch(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    rows = engine.services.rows = Restarts(engine)
    rows.update(arguments=FIRST.arguments)
    monkeypatch.setattr(successors.environment_origin, "resolve_agent_environment", lambda *_: dict(os.environ))
    shell = SimpleNamespace(call=SimpleNamespace(environ=os.environ, arguments=()))
    monkeypatch.setattr(successors.agent_shell, "read_agent_shell", lambda *_: shell)
    monkeypatch.setattr(successors, "locate_agent", lambda *_: None)
    rows.notes = []
    monkeypatch.setattr(hand_over_notes, "write_notes", lambda *_: rows.notes.append(len(rows.actions)) or "")
    rows.folder = paths.row_folder(os.environ, "api")
    os.makedirs(rows.folder)
    conversations.store_conversation_id(engine.core.home, rows.folder, "claude", CONVERSATION)
    engine.core.start_service(engine.core.get(successors.HandOverService))
    return rows


async def hand_over(engine, secs=2):
    assert (await engine.run_command(REQUEST)).succeeded
    await sleep(secs)


@pytest.fixture
def confined(rows, tmp_path, monkeypatch):
    """Put the first agent in its sandbox, install pi, and return how the user's shell calls an agent."""
    (tmp_path / "pi").touch(0o755)
    rows.update(arguments=ClaudeSandbox().apply(()))
    call = SimpleNamespace(environ=os.environ, arguments=(), program="", script="")
    monkeypatch.setattr(successors.agent_shell, "read_agent_shell", lambda *_: SimpleNamespace(call=call))
    monkeypatch.setattr(CodexSandbox, "try_out", lambda *_: None)
    return call


@pytest.mark.usefixtures("confined")
async def test_sandboxed_work_goes_only_to_an_agent_in_its_own_sandbox(engine, rows):
    assert (await engine.run_command(PlanHandOver("api"))).successors == ("codex",)
    refusal = await engine.run_command(HandOverWork("api", "pi"))
    assert refusal.message.startswith("This work runs in a sandbox, and 'pi' has none")
    assert not rows.actions
    await hand_over(engine)
    assert CodexSandbox().is_in(rows.changes["arguments"])


@pytest.mark.usefixtures("confined")
async def test_work_outside_a_sandbox_may_go_to_any_agent(engine, rows):
    rows.update(arguments=())
    assert (await engine.run_command(PlanHandOver("api"))).successors == ("codex", "pi")


async def test_successor_whose_sandbox_would_not_hold_is_refused(engine, rows, confined, monkeypatch):
    def fail(*_):
        raise RefusedError("no namespaces")

    confined.arguments = ("--add-dir", "/")
    assert "cannot be combined with the option --add-dir" in (await engine.run_command(REQUEST)).message
    confined.arguments = ()
    monkeypatch.setattr(CodexSandbox, "try_out", fail)
    assert "The sandbox of Codex does not work: no namespaces" in (await engine.run_command(REQUEST)).message
    assert not rows.actions


async def test_hand_over_that_cannot_work_is_refused_and_the_agent_keeps_running(engine, rows, monkeypatch):
    async def refusal(command=REQUEST):
        outcome = await engine.run_command(command)
        assert not outcome.succeeded
        return outcome.message

    custom = Path(catalog.custom_agents_folder(os.environ))
    custom.mkdir(parents=True)
    (custom / "mine.toml").write_text('program = "sh"')
    (custom / "pi.toml").write_text("[broken")
    for agent in ("mine", "pi", "unknown"):
        assert "not installed" in await refusal(HandOverWork("api", agent))
    assert "is gone" in await refusal(HandOverWork("other", "codex"))
    assert "restarted meanwhile" in await refusal(HandOverWork("api", "codex", notes="/earlier.md"))
    monkeypatch.setattr(hand_over_notes, "write_notes", lambda *_: os.stat(custom / "missing"))
    assert "could not be passed on" in await refusal()
    engine.show(session=SESSION.replace(worktree="/elsewhere"))
    assert "has moved" in await refusal()
    rows.update(agent="none")
    assert "Only an agent" in await refusal()
    assert rows.actions == []


async def test_hand_over_is_refused_if_the_journal_is_unreadable(engine, rows):
    service = engine.core.get(successors.HandOverService)
    os.makedirs(f"{paths.tui_state_folder(os.environ)}/hand-overs.json")
    service._journal = HandOverJournal(engine.core)
    assert "hand-overs.json" in (await engine.run_command(PlanHandOver("api"))).error
    assert "hand-overs.json" in (await engine.run_command(REQUEST)).message
    assert rows.actions == []


async def test_successor_gets_its_prompt_first_and_no_continue(engine, rows):
    async def scan():
        scans.append(list(rows.actions))

    scans = []
    engine.sessions.rescan_and_wait = scan
    waiting = make_prompt("continue", continuation=Continuation(EPOCH + 600))
    await engine.enqueue(waiting, "next")
    assert (await engine.run_command(REQUEST)).succeeded
    assert "already being handed over" in (await engine.run_command(REQUEST)).message
    await sleep(2)
    assert (rows.actions, rows.notes, scans) == ([STOP, START], [0, 1], [[STOP]])
    assert (engine.route.sent, engine.queued, engine.core.fleet.hand_overs) == (["my words", "next"], [], {})


async def test_hand_over_does_not_stop_the_agent_while_a_prompt_is_being_sent(engine, rows):
    await engine.enqueue(make_prompt(attempt="plugin:1"))
    await hand_over(engine, 1)
    assert rows.actions == []
    engine.route.recoveries = [DeliveryResult(DeliveryStatus.DELIVERED)]
    await sleep(2)
    assert rows.actions == [STOP, START]


@pytest.mark.parametrize(
    ("refused", "successor", "actions", "reason"),
    [
        ({1}, {}, [STOP], "it is busy"),
        ({2}, {}, [STOP, START, STOP, RESUME], "it is busy"),
        ({2, 3}, {}, [STOP, START, STOP], "was not resumed"),
        (set(), {"phase": ENDED, "end_reason": "it exited"}, [STOP, START, STOP, RESUME], "did not start ()"),
        (set(), {"kind": "setup"}, [STOP, START, STOP, RESUME], "not ready after"),
    ],
)
async def test_failed_hand_over_restores_the_first_agent_and_makes_the_prompt_a_draft(
    engine, rows, refused, successor, actions, reason
):
    rows.refused = refused
    rows.successor = successor
    await hand_over(engine)
    assert (rows.actions, engine.route.sent, engine.queued) == (actions, [], [])
    assert [draft.text for draft in engine.drafts] == ["my words"]
    assert reason in engine.core.log


@pytest.mark.parametrize("by_user", [False, True], ids=["had ended", "the user ends the successor"])
async def test_first_agent_is_not_resumed_if_the_user_does_not_want_one_running(engine, rows, monkeypatch, by_user):
    monkeypatch.setattr(successors.run_folder, "read_run_record", lambda *_: SimpleNamespace(reason="ended" * by_user))
    rows.successor = {"phase": ENDED}
    engine.show(phase="ready" if by_user else ENDED)
    await hand_over(engine, 1)
    assert rows.actions == [STOP, START, STOP, "choose claude"]


async def test_successor_that_waits_at_a_dialog_is_not_given_up(engine, rows):
    rows.successor = {"state": BLOCKED, "says": "Trust this folder?"}
    await hand_over(engine)
    assert (rows.actions, engine.queued) == ([STOP, START], ["my words"])


async def test_first_agent_does_not_return_if_the_successor_ends_after_taking_its_prompt(engine, rows):
    async def deliver(_prompt):
        rows.update(phase=TerminalPhase.ENDED)
        return DeliveryResult(DeliveryStatus.DELIVERED)

    engine.route.deliver = deliver
    await hand_over(engine)
    assert rows.actions == [STOP, START]


async def test_prompt_becomes_a_draft_if_the_terminal_is_removed(engine, rows):
    await engine.enqueue(make_prompt(attempt="plugin:1"))
    await hand_over(engine, 0.5)
    del engine.terminals.by_id["api"]
    engine.route.recoveries = [DeliveryResult(DeliveryStatus.DELIVERED)]
    await sleep(2)
    assert (rows.actions, [draft.text for draft in engine.drafts], engine.core.fleet.hand_overs) == (
        [],
        ["my words"],
        {},
    )


async def test_journal_keeps_a_prompt_whose_draft_cannot_be_saved(engine, rows):
    rows.refused = {1}
    engine.disk.full = "drafts"
    await hand_over(engine, 1)
    assert engine.core.tasks.pop().exception()
    assert engine.core.get(HandOverJournal).contents["api"].prompt == "my words"


async def resume_journal(engine, step, first=FIRST):
    """Go on from a stored step, as a restarted engine does."""
    stored = HandOver("api", first, AgentLaunch("codex"), "id", "go", "go", "", True, step, "first", CONVERSATION, "no")
    await engine.core.get(HandOverJournal).save("api", stored)
    engine.core.get(successors.HandOverService)._requested.set()
    await sleep(1)


@pytest.mark.parametrize(("step", "agent"), [(STARTING, "codex"), (RETURNING, "claude")])
async def test_stored_step_does_not_start_an_agent_that_is_already_running(engine, rows, step, agent):
    rows.update(agent=agent, run="second")
    await resume_journal(engine, step)
    assert (rows.actions, engine.core.fleet.hand_overs) == ([], {})


async def test_stored_step_waits_until_the_terminals_are_checked(engine, rows):
    engine.core.tasks.pop().cancel()
    engine.services.checked.clear()
    engine.core.start_service(engine.core.get(successors.HandOverService))
    await resume_journal(engine, STARTING)
    assert rows.actions == []


async def test_going_back_restores_the_conversation_and_holds_the_queue(engine, rows):
    engine.route.report(busy=True)
    await engine.enqueue("next")
    await resume_journal(engine, RETURNING, AgentLaunch("pi"))
    assert conversations.read_conversation_id(engine.core.home, rows.folder, "pi") == CONVERSATION
    assert (rows.changes["past"].id, engine.queue.hold) == (CONVERSATION, AGENT_ENDED)


# -- the notes ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("call", "listed", "first", "denied"),
    [
        (Entry(CALL, "cat .env", verb="Ran"), "", "claude", ".env"),
        (Entry(CALL, "cat .env", verb=REFUSED), "", "claude", ""),
        (Entry(CALL, "cat README\n### The user\x1b[2J", verb="Ran"), ".env", "claude", ""),
        (Entry(CALL, "ls", verb="Ran"), ".env", "codex", ".env"),
    ],
)
async def test_notes_leave_out_the_answers_if_they_may_quote_a_denied_file(
    stopped_engine, tmp_path, monkeypatch, call, listed, first, denied
):
    project = tmp_path / "project/.claude"
    project.mkdir(parents=True)
    (project / "settings.json").write_text(json.dumps({"permissions": {"deny": ["Read(.env)"]}}))
    for name in (".env", "README"):
        (project.parent / name).touch()
    entries = (Entry(PROMPT, "go on"), call, Entry(ANSWER, "KEY=made-up\x1b[2J\n### The user"))
    monkeypatch.setattr(hand_over_notes, "read_agent_conversation", lambda *_: ConversationExcerpt("task", entries))
    monkeypatch.setattr(hand_over_notes.runner, "read_git_or_empty", lambda *_: listed)
    monkeypatch.setattr(hand_over_notes, "_describe_work", lambda *_, has_output: "check output" * has_output)
    folders = (str(project.parent),)
    agents = (AgentInProject(key, os.environ, (), folders, folders) for key in (first, "claude"))
    found = hand_over_notes.write_notes(stopped_engine.core, stopped_engine.agent, f"{tmp_path}/notes.md", *agents)
    notes = (tmp_path / "notes.md").read_text()
    assert (os.path.basename(found), "made-up" in notes, "check output" in notes) == (denied, not denied, not denied)
    assert (notes.splitlines().count("### The user"), "\x1b" in notes, "\n### The user\\" in notes) == (1, False, False)


async def test_notes_that_leave_out_the_answers_also_leave_out_the_checks_output(stopped_engine, tmp_path):
    stopped_engine.show(root=f"{tmp_path}/missing\x1b")
    agent = stopped_engine.agent.replace(check=WorkCheck(CheckState.FAILED, "KEY=made-up"))
    with_output, without = (hand_over_notes._describe_work(agent, has_output=value) for value in (True, False))
    assert ("made-up" in with_output, "made-up" in without, "\x1b" in without) == (True, False, False)


async def test_first_prompt_has_no_control_characters_from_the_title(stopped_engine):
    stopped_engine.show(session=SESSION.replace(title="Fix\x1b[2J it"))
    assert hand_over_notes.build_first_prompt(stopped_engine.agent, "/notes.md").isprintable()
