"""The live test and the self-test answer only their own questions, and pass only what they have proved."""

import os
import socket
from types import SimpleNamespace

import pytest

from sot_tui.agents import claude
from sot_tui.comm.home import CommHome
from sot_tui.fleet.values.requests import KEYS
from sot_tui.setup import live_agent_test
from sot_tui.setup.self_test import proofs
from tests.setup.unit.stand_ins import problems, subject, write
from tests.support.fake_system import JumpingClock

__all__ = ["subject"]

pytestmark = pytest.mark.guard


@pytest.fixture(autouse=True)
def without_confinement(monkeypatch):
    """The tests of the confinement try the real one."""
    monkeypatch.setattr(proofs, "SystemConfinement", lambda _: SimpleNamespace(program="bwrap"))


class Engine:
    """A daemon with one test terminal, which always lists the same questions."""

    endpoint = "unix:/s"

    def __init__(self, *needs, agents=()):
        self.needs = needs
        self.agents = agents
        self.commands = []

    def run(self, command):
        self.commands.append(command.spec.name)
        return SimpleNamespace(row="ws-test")

    def fetch_attention_items(self):
        return {"needs": self.needs}

    def send_request(self, *_, **__):
        return {"agents": self.agents, "sessions": []}


def need(text, row="ws-test", door=KEYS):
    return {
        "id": "1",
        "row": row,
        "door": door,
        "text": text,
        "title": text,
        "answers": [{"number": 1, "label": "Yes"}],
    }


@pytest.mark.parametrize(
    ("asked", "answers", "reason"),
    [
        (need("Run rm?"), 0, "stopped at: Run rm?"),
        (need("Run rm?", row="ws-other", door="hook"), 0, "asked for no permission"),
        (need("Trust this folder?"), 11, "asked for no permission"),
        (need("Run touch?", door="hook"), 1, "its session has ended"),
    ],
)
@pytest.mark.shorten(live_agent_test, STEP_SECS=11)
def test_live_test_answers_only_its_own_questions(subject, monkeypatch, asked, answers, reason):
    engine = Engine(asked, agents=[{"row": "ws-test", "state": "ended", "summary": ""}])
    monkeypatch.setattr(live_agent_test, "LocalEngineClient", lambda *_: engine)
    test = live_agent_test.LiveAgentTest(subject.home, os.environ, claude.TABLE)
    assert reason in problems(test.test_answering_and_messaging())
    assert engine.commands == ["create_row", *["answer_need"] * answers, "end_row"]
    write(f"{live_agent_test.paths.tui_state_folder(os.environ)}/door-test-claude/.mcp.json")
    assert "is not empty" in problems(test.test_answering_and_messaging())


@pytest.fixture
def run_self_test(monkeypatch):
    """Run the self-test against a stand-in whose steps have the given results. It must clean up after itself."""

    def run(listed=1, **results):
        refusal = "only a person may do this, and not this process: no"
        steps = {
            "started": (0, ""),
            "joined": (0, ""),
            "polled": (0, proofs._MESSAGE),
            "answered": (1, refusal),
        } | results
        entry = {"row": "ws-test", "handle": "test", "session": {"session_id": proofs.stand_in_agent.SESSION_ID}}
        engine = Engine(agents=[entry] * listed)
        folders = []
        listener = socket.socket(socket.AF_UNIX)

        def start_daemon(_argv, cwd, env, **_):
            folders.append(cwd)
            assert (env["HOME"], "STEWARD_NTFY_URL" in env) == (cwd, False)
            listener.bind(env["SOT_SOCKET"])
            listener.listen()
            return SimpleNamespace(poll=lambda: None, wait=int, terminate=lambda: engine.commands.append("stop"))

        def create_row(command):
            for step, (code, output) in steps.items():
                write(f"{folders[0]}/project/{step}", f'{{"code": {code}, "output": "{output} {folders[0]}"}}')
            return Engine.run(engine, command)

        engine.run = create_row
        monkeypatch.setattr(proofs, "subprocess", SimpleNamespace(Popen=start_daemon, DEVNULL=None))
        monkeypatch.setattr(proofs, "LocalEngineClient", lambda *_: engine)
        monkeypatch.setattr(proofs, "CommHome", lambda path: CommHome(path, clock=JumpingClock()))
        monkeypatch.setattr(proofs.shutil, "which", lambda _: None)
        with listener:
            report = problems(proofs.run_self_test({**os.environ, "STEWARD_NTFY_URL": "secret"}))
        assert (engine.commands, os.path.exists(folders[0])) == (["create_row", "end_row", "stop"], False)
        assert folders[0] not in report
        return report

    return run


@pytest.mark.parametrize(
    ("changes", "problem"),
    [
        ({}, ""),
        ({"joined": (1, "no")}, "gets mail: not tested"),
        ({"polled": (0, "")}, "one message was sent"),
        ({"answered": (1, "no such question")}, "was not refused"),
        ({"answered": (0, "only a person may do this, and not this process: no")}, "was not refused"),
        ({"listed": 2}, "listed as 2 agents"),
        ({"listed": 0}, "within the self-test's"),
    ],
)
def test_self_test_does_not_pass_if_a_proof_fails(run_self_test, changes, problem):
    report = run_self_test(**changes)
    assert (problem in report, bool(report)) == (True, bool(problem))


def test_self_test_does_not_pass_a_daemon_that_binds_its_socket_but_never_listens(monkeypatch):
    bound = socket.socket(socket.AF_UNIX)

    def start_daemon(_argv, env, **_):
        bound.bind(env["SOT_SOCKET"])
        return SimpleNamespace(poll=lambda: None, wait=int, terminate=int)

    monkeypatch.setattr(proofs, "subprocess", SimpleNamespace(Popen=start_daemon, DEVNULL=None))
    monkeypatch.setattr(proofs, "CommHome", lambda path: CommHome(path, clock=JumpingClock()))
    monkeypatch.setattr(proofs.shutil, "which", lambda _: None)
    with bound:
        report = problems(proofs.run_self_test(os.environ))
    assert "daemon starts: sotd did not open its socket" in report


def test_self_test_reports_a_daemon_that_cannot_start_and_kills_one_that_does_not_end(monkeypatch):
    def wait(timeout=None):
        if timeout:
            raise proofs.subprocess.TimeoutExpired("sotd", timeout)

    killed = []
    proofs._stop_daemon(SimpleNamespace(terminate=int, wait=wait, kill=lambda: killed.append(True)))
    monkeypatch.setattr(proofs.services, "find_sotd_executable", lambda: "/no/such/sotd")
    monkeypatch.setattr(proofs.shutil, "which", lambda _: None)
    assert ("daemon starts: No such file" in problems(proofs.run_self_test({})), killed) == (True, [True])
