"""`doctor` reports what it could not read or prove, and its live test answers nothing but its own questions."""

import os
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents import claude, codex
from sot_tui.base import config, processes
from sot_tui.base.errors import RefusedError
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.fleet.values import KEYS
from sot_tui.hooks import install_targets, plugin
from sot_tui.setup import libraries, live_agent_test, other_terminals, probes
from sot_tui.setup.checks import (
    access_checks,
    daemon_checks,
    home_checks,
    hook_checks,
    machine_checks,
    platform_checks,
    project_checks,
    remote_checks,
)
from sot_tui.setup.checks.finding import DoctorCheckInputs, FindingLevel
from sot_tui.setup.self_test import proofs
from sot_tui.wire import client as wire
from sot_tui.wire.machines import daemon_session, stored
from tests.support.fake_system import JumpingClock
from tests.terminals.rows.fake_capsules import BreakableDisk

pytestmark = pytest.mark.guard


@pytest.fixture
def subject(tmp_path):
    ensure_comm_home(home := CommHome(str(tmp_path / "comm"), BreakableDisk(), JumpingClock()))
    return DoctorCheckInputs(home, config.load_config(os.environ, home.disk), "box", "")


def problems(findings):
    return "\n".join(f"{one.what}: {one.fact} ({one.step})" for one in findings if one.level is not FindingLevel.OK)


def write(path, text=""):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)


def refuse(*_, **__):
    raise RefusedError("it is broken")


def test_message_folder_when_its_files_are_unreadable_or_damaged_then_each_is_reported(subject, monkeypatch):
    home = subject.home
    registry.update_registry(
        home, lambda current: current.entries_by_handle.update(api={}) or True, probes.RegistryLockTimeout.RULED
    )
    write(home.cursor_path("api"), "nonsense")
    os.mkdir(home.lock_manager_file_path)
    os.mkdir(home.registry_lock_path)
    home.disk.broken["open"] = "api.jsonl"
    monkeypatch.setattr(home_checks, "find_non_private_paths", lambda _: os.stat("/no/such"))
    report = problems(home_checks.check_comm_home(subject))
    assert [
        text
        for text in ("cannot be checked", "lock record at", "inbox of @api", "cursors:", "registry lock:")
        if text not in report
    ] == []
    assert probes.stat_path(home, f"{home.registry_path}/x").error


def test_settings_when_a_file_or_variable_cannot_be_used_then_it_is_reported(subject, monkeypatch):
    os.makedirs(daemon_checks.services.build_service_file(os.environ, "sotd").path)
    assert "could not be read" in problems(daemon_checks.check_service(subject))
    assert "still running" in problems(daemon_checks.assess_daemon_version("1", "2"))
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", "soon")
    assert "unset SOT_LOCK_WAIT_SECS" in problems(machine_checks.check_settings(subject))
    monkeypatch.setattr(project_checks.git, "read_output_or_empty", lambda *_: "/project")
    monkeypatch.setattr(project_checks.question, "read_question", refuse)
    assert "its settings are not known" in problems(project_checks.check_project(subject))


def test_machines_when_their_list_or_one_of_them_fails_then_it_is_reported(subject, monkeypatch):
    write(stored.machines_file_path(os.environ), "{")
    assert "remote-machines.json" in problems(remote_checks.check_machines(subject))
    monkeypatch.setattr(stored, "list_machines", lambda *_: [stored.RemoteMachine("far", "a; b")])
    commands = []
    monkeypatch.setattr(
        daemon_session, "RemoteDaemonSession", lambda *_, serve_command: refuse(commands.append(serve_command))
    )
    assert "far: it is broken (sot-tui machine add 'a; b')" in problems(remote_checks.check_machines(subject))
    assert commands == [remote_checks.ssh.SERVE_IF_RUNNING]


@pytest.mark.parametrize(
    ("endpoint", "answer", "error"),
    [
        ("ssh:far", None, "is used instead"),
        ("unix:/s", wire.NoResponse("silent"), "silent"),
        ("unix:/s", SimpleNamespace(payload={}, error_message=""), "does not report its links"),
    ],
)
def test_links_when_the_local_daemon_does_not_tell_then_they_are_unknown(subject, monkeypatch, endpoint, answer, error):
    monkeypatch.setattr(probes.links, "find_expected_hub_links", lambda *_: "hub")
    monkeypatch.setattr(probes.endpoints, "find_local_daemon", lambda *_: SimpleNamespace(endpoint=endpoint))
    monkeypatch.setattr(wire, "send_request", lambda *_: answer or pytest.fail("another machine was asked"))
    assert error in probes.query_machine_links(subject.home, "box").error
    assert bool(probes.ping_daemon(subject.home, "box", endpoint)) == (error == "silent")


def test_installation_when_a_library_or_another_sotd_is_in_the_way_then_it_is_reported(subject, tmp_path, monkeypatch):
    write(tmp_path / "sot_tui-1.dist-info/METADATA", "Requires-Dist: textual==2.0\n")
    write(tmp_path / "textual-3.0.dist-info/METADATA")
    with monkeypatch.context() as patch:
        patch.setattr(sys, "path", [str(tmp_path)])
        assert "needs textual==2.0" in libraries.describe_library_conflict()
    (tmp_path / "sotd").touch(0o700)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert "which is not sot-tui's" in problems(remote_checks.check_for_other_sotd_on_path(subject))


@pytest.mark.parametrize(
    ("name", "value"),
    [("has_procfs", False), ("list_all_pids", processes.UNKNOWN), ("has_uninspectable_ancestor", True)],
)
def test_processes_when_they_cannot_be_inspected_then_it_is_reported(subject, monkeypatch, name, value):
    monkeypatch.setattr(platform_checks, "find_spec", lambda _: None)
    for function, result in {
        "has_procfs": True,
        "list_all_pids": [1],
        "has_uninspectable_ancestor": False,
        name: value,
    }.items():
        monkeypatch.setattr(processes, function, lambda *_, result=result: result)
    assert "answers and worktrees refuse" in problems(platform_checks.check_process_inspection(subject))


def test_folders_when_root_owns_them_then_chown_is_advised_only_inside_the_users_own(subject, tmp_path, monkeypatch):
    def check(owners):
        def stat(path):
            return SimpleNamespace(st_uid=owners.get(os.path.basename(path), 7))

        system = SimpleNamespace(**vars(os))
        system.stat = system.lstat = stat
        system.geteuid, system.access = lambda: 7, lambda path, _: stat(path).st_uid == 7
        monkeypatch.setattr(access_checks, "os", system)
        return problems(access_checks.prepend_permission_findings([], subject.home, os.environ))

    write(tmp_path / "elsewhere/private")
    os.symlink(tmp_path / "elsewhere", f"{subject.home.path}/link")
    assert "sudo chown" in check({"inbox": 0})
    assert check({"comm": 0, tmp_path.name: 0}) == check({"private": 0}) == ""
    assert "cannot write to" in check({"state": 8})


def test_agent_when_its_hooks_files_or_plugin_are_unusable_then_each_is_reported(subject, monkeypatch):
    def check():
        return problems(hook_checks.check_hooks_and_plugins_of_agents(subject))

    session = SimpleNamespace(pid=5_000_001, agent="claude", folder="/shop", row="")
    scanner = SimpleNamespace(scan_sessions=lambda: [session], close=int, error="")
    monkeypatch.setattr(hook_checks, "SessionScanner", lambda *_: scanner)
    monkeypatch.setattr(processes, "list_all_pids", list)
    monkeypatch.setattr(hook_checks, "check_agent_start_options", lambda *_: [])
    target = install_targets.InstallTarget(codex.TABLE, os.environ)
    os.mkdir(target.folder)
    plan = other_terminals.plan_setup(subject.home, os.environ)
    change = plan.changes[0]._replace(parts=(other_terminals.SetupComponent.HOOKS,))
    other_terminals.apply_setup_plan(subject.home, os.environ, plan._replace(changes=(change,), scripts=""))
    report = check()
    assert [
        text for text in ("sandbox of codex", "missing or out of date", "plugin does not run") if text not in report
    ] == []
    write(f"{target.folder}/skills")
    write(f"{claude.TABLE.config_folder(os.environ)}/settings.json", "{")
    write(f"{claude.TABLE.config_folder(os.environ)}/{plugin.INSTALL_FOLDER}/SKILL.md")
    monkeypatch.setattr(hook_checks.skills, "check_skill_file_state", refuse)
    report = check()
    assert [text for text in ("codex: it is broken", "EDITOR", "is your own") if text not in report] == []


class Engine:
    """A daemon with one test terminal, which always lists the same questions."""

    endpoint = "unix:/s"

    def __init__(self, *needs, agents=()):
        self.needs, self.agents, self.commands = needs, agents, []

    def run_command(self, name, **_):
        self.commands.append(name)
        return {"row": "ws-test"}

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
        (need("Trust this folder?"), 12, "asked for no permission"),
        (need("Run touch?", door="hook"), 1, "its session has ended"),
    ],
)
@pytest.mark.shorten(live_agent_test, STEP_SECS=11)
def test_live_test_when_a_question_is_not_its_own_then_it_is_not_answered(subject, monkeypatch, asked, answers, reason):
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
        engine, folders = Engine(agents=[entry] * listed), []

        def start_daemon(_argv, cwd, env, **_):
            folders.append(cwd)
            assert (env["HOME"], "STEWARD_NTFY_URL" in env) == (cwd, False)
            return SimpleNamespace(poll=lambda: None, wait=int, terminate=lambda: engine.commands.append("stop"))

        def create_row(name, **_):
            for step, (code, output) in steps.items():
                write(f"{folders[0]}/project/{step}", f'{{"code": {code}, "output": "{output} {folders[0]}"}}')
            return Engine.run_command(engine, name)

        engine.run_command = create_row
        monkeypatch.setattr(proofs, "subprocess", SimpleNamespace(Popen=start_daemon, DEVNULL=None))
        monkeypatch.setattr(proofs, "LocalEngineClient", lambda *_: engine)
        monkeypatch.setattr(proofs, "CommHome", lambda path: CommHome(path, clock=JumpingClock()))
        monkeypatch.setattr(proofs.shutil, "which", lambda _: None)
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
def test_self_test_when_a_proof_fails_then_it_is_not_reported_as_passed(run_self_test, changes, problem):
    report = run_self_test(**changes)
    assert (problem in report, bool(report)) == (True, bool(problem))


def test_plugin_when_it_is_forbidden_or_out_of_date_then_it_is_reported(subject, monkeypatch):
    target = install_targets.InstallTarget(claude.TABLE, os.environ)
    write(f"{target.folder}/remote-settings.json", '{"disableSideloadFlags": true}')
    monkeypatch.setattr(plugin, "explain_why_plugin_is_unsupported", lambda *_: "")
    monkeypatch.setattr(plugin, "is_plugin_installed", lambda _: True)
    assert "forbids --plugin-dir" in problems(
        hook_checks.check_agent_start_options(subject.home, claude.TABLE, os.environ)
    )
    assert "out of date" in problems(hook_checks.check_claude_plugin_is_installed(subject.home, target, has_hooks=True))


def test_self_test_when_its_daemon_cannot_start_or_does_not_end_then_it_is_reported_or_killed(monkeypatch):
    def wait(timeout=None):
        if timeout:
            raise proofs.subprocess.TimeoutExpired("sotd", timeout)

    killed = []
    proofs._stop_daemon(SimpleNamespace(terminate=int, wait=wait, kill=lambda: killed.append(True)))
    monkeypatch.setattr(proofs.services, "find_sotd_executable", lambda: "/no/such/sotd")
    monkeypatch.setattr(proofs.shutil, "which", lambda _: None)
    assert ("daemon starts: No such file" in problems(proofs.run_self_test({})), killed) == (True, [True])
