"""`doctor` reports each file, process or machine that it could not read or use."""

import os
import sys
from types import SimpleNamespace

import pytest

from sot_tui.agents import claude, codex
from sot_tui.base import processes
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.client import rpc
from sot_tui.client.machines import stored
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome
from sot_tui.hooks import install_targets, plugin
from sot_tui.setup import libraries, other_terminals, probes, services
from sot_tui.setup.doctor import (
    access_checks,
    daemon_checks,
    finding,
    home_checks,
    hook_checks,
    machine_checks,
    platform_checks,
    project_checks,
    remote_checks,
)
from tests.setup.unit.stand_ins import problems, subject, write

__all__ = ["subject"]

pytestmark = pytest.mark.guard


ODD = "/a; rm b"
HOME = CommHome(ODD, procs=SimpleNamespace(machine_id=str))


def link(**fields):
    return SimpleNamespace(**{"hub": ODD, "since_s": 1, "up": False, "next_try_s": 0, "linked": (), **fields})


def test_unreadable_facts_are_unknown(tmp_path, monkeypatch):
    def refuse(*_):
        raise SotError("no name")

    monkeypatch.setattr(probes.names, "get_configured_host_name", refuse)
    assert probes.read_host_name(HOME) == ("", "no name")
    assert services.is_linger_enabled(HOME.disk, f"{tmp_path}/missing/linger") is None


def test_inboxes_that_the_daemon_may_not_write_are_an_error(tmp_path, monkeypatch):
    monkeypatch.setattr(probes, "query_machine_links", lambda *_: probes.MachineLinksReport(link(), None))
    monkeypatch.setattr(daemon_checks.mounts, "is_on_local_disk", lambda _: False)
    monkeypatch.setattr(daemon_checks.mounts, "get_lock_manager_if_may_write_inbox", lambda *_, **__: None)
    monkeypatch.setitem(os.environ, "SOT_SELF_HOST", "box")
    findings = daemon_checks.check_daemon(finding.DoctorCheckInputs(CommHome(str(tmp_path)), None, "box", ""))
    assert "messages from the hub are refused" in findings[-1].fact


def refuse(*_, **__):
    raise RefusedError("it is broken")


def test_each_unreadable_or_damaged_file_of_the_message_folder_is_reported(subject, monkeypatch):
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


@pytest.mark.parametrize(
    ("kind", "step"), [("daemon", "sotd restart"), ("dashboard", "close the dashboard with pid 7")]
)
def test_engine_of_another_version_is_reported_with_the_step_that_restarts_it(kind, step):
    engine = daemon_checks.daemon_lock.DaemonLockHolder("7", "/c", kind, "1")
    assert f"still running, and 2 is installed ({step}" in problems(daemon_checks.assess_engine_version(engine, "2"))


def test_unusable_settings_file_or_variable_is_reported(subject, monkeypatch):
    os.makedirs(daemon_checks.services.build_service_file(os.environ, "sotd").path)
    assert "could not be read" in problems(daemon_checks.check_service(subject))
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", "soon")
    assert "unset SOT_LOCK_WAIT_SECS" in problems(machine_checks.check_settings(subject))
    monkeypatch.setattr(project_checks.runner, "read_git_or_empty", lambda *_: "/project")
    monkeypatch.setattr(project_checks.question, "read_question", refuse)
    assert "its settings are not known" in problems(project_checks.check_project(subject))


def test_failure_of_the_machine_list_or_of_one_machine_is_reported(subject, monkeypatch):
    write(stored.machines_file_path(os.environ), "{")
    assert "remote-machines.json" in problems(remote_checks.check_machines(subject))
    monkeypatch.setattr(stored, "list_machines", lambda *_: [stored.RemoteMachine("far", "a; b")])
    commands = []
    monkeypatch.setattr(
        remote_checks, "RemoteDaemonConnection", lambda *_, serve_command: refuse(commands.append(serve_command))
    )
    assert "far: it is broken (sot-tui machine add 'a; b')" in problems(remote_checks.check_machines(subject))
    assert commands == [remote_checks.ssh.SERVE_IF_RUNNING]


@pytest.mark.parametrize(
    ("endpoint", "answer", "error"),
    [
        ("ssh:far", None, "is used instead"),
        ("unix:/s", rpc.NoResponse("silent"), "silent"),
        ("unix:/s", SimpleNamespace(payload={}, error_message=""), "does not report its links"),
    ],
)
def test_links_are_unknown_if_the_local_daemon_does_not_report_them(subject, monkeypatch, endpoint, answer, error):
    monkeypatch.setattr(probes.links, "find_expected_hub_links", lambda *_: "hub")
    monkeypatch.setattr(probes.endpoints, "find_local_daemon", lambda *_: SimpleNamespace(endpoint=endpoint))
    monkeypatch.setattr(rpc, "send_request", lambda *_: answer or pytest.fail("another machine was asked"))
    assert error in probes.query_machine_links(subject.home, "box").error
    assert bool(probes.ping_daemon(subject.home, "box", endpoint)) == (error == "silent")


def test_conflicting_library_or_sotd_is_reported(subject, tmp_path, monkeypatch):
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
def test_processes_that_cannot_be_inspected_are_reported(subject, monkeypatch, name, value):
    monkeypatch.setattr(platform_checks, "find_spec", lambda _: None)
    for function, result in {
        "has_procfs": True,
        "list_all_pids": [1],
        "has_uninspectable_ancestor": False,
        name: value,
    }.items():
        monkeypatch.setattr(processes, function, lambda *_, result=result: result)
    assert "answers and worktrees refuse" in problems(platform_checks.check_process_inspection(subject))


def test_chown_of_root_owned_folders_is_advised_only_inside_the_users_own(subject, tmp_path, monkeypatch):
    def check(owners):
        def stat(path):
            return SimpleNamespace(st_uid=owners.get(os.path.basename(path), 7))

        system = SimpleNamespace(**vars(os))
        system.stat = system.lstat = stat
        system.geteuid = lambda: 7
        system.access = lambda path, _: stat(path).st_uid == 7
        monkeypatch.setattr(access_checks, "os", system)
        return problems(access_checks.prepend_permission_findings([], subject.home, os.environ))

    write(tmp_path / "elsewhere/private")
    os.symlink(tmp_path / "elsewhere", f"{subject.home.path}/link")
    assert "sudo chown" in check({"inbox": 0})
    assert check({"comm": 0, tmp_path.name: 0}) == check({"private": 0}) == ""
    assert "cannot write to" in check({"state": 8})


def test_unusable_hooks_files_or_plugin_of_an_agent_are_each_reported(subject, monkeypatch):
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
    other_terminals.apply_setup_plan(subject.home, os.environ, plan.replace(changes=(change,), scripts=""))
    report = check()
    assert [text for text in ("missing or out of date", "plugin does not run") if text not in report] == []
    write(f"{target.folder}/skills")
    write(f"{claude.TABLE.config_folder(os.environ)}/settings.json", "{")
    write(f"{claude.TABLE.config_folder(os.environ)}/{plugin.INSTALL_FOLDER}/SKILL.md")
    monkeypatch.setattr(hook_checks.skills, "check_skill_file_state", refuse)
    report = check()
    assert [text for text in ("codex: it is broken", "EDITOR", "is your own") if text not in report] == []


def test_forbidden_or_outdated_plugin_is_reported(subject, monkeypatch):
    target = install_targets.InstallTarget(claude.TABLE, os.environ)
    write(f"{target.folder}/remote-settings.json", '{"disableSideloadFlags": true}')
    monkeypatch.setattr(plugin, "explain_why_plugin_is_unsupported", lambda *_: "")
    monkeypatch.setattr(plugin, "is_plugin_installed", lambda _: True)
    assert "forbids --plugin-dir" in problems(
        hook_checks.check_agent_start_options(subject.home, claude.TABLE, os.environ)
    )
    assert "out of date" in problems(hook_checks.check_claude_plugin_is_installed(subject.home, target, has_hooks=True))
