"""`machine`, `--on`, and the subcommands that understand agents on other machines."""

import json
import os
import subprocess
import sys
import time
import zipfile
from io import BytesIO
from pathlib import Path

import msgspec
import pytest

from sot_tui.base import about, paths
from sot_tui.base.errors import UsageError
from sot_tui.cli import dispatch
from sot_tui.client.machines import adding, ssh, stored
from sot_tui.comm.home import get_current_comm_home
from tests.support.forking import preloaded
from tests.support.isolation import SYSTEM_PATH
from tests.support.polling import until
from tests.support.second_machine import BIN

AS_AN_AGENT = ("bash", "-c", 'exec -a claude bash -c "$0" claude "$@"', '"$@"; exit $?')


def listed_machines():
    return stored.list_machines(get_current_comm_home(), os.environ)


def wait_for_permission(laptop):
    return until(lambda: [need for need in json.loads(laptop("needs", "--json").stdout)["needs"] if need["door"]])[0]


def test_add_finds_sot_tui_through_the_login_shell_and_starts_the_daemon(other_machines, laptop):
    atlas = other_machines.add("atlas", listed=False)
    atlas.set_login(PATH=SYSTEM_PATH)
    (atlas.home / ".profile").write_text(f'echo Welcome; PATH="{BIN}:$PATH"\n')
    assert "Added atlas" in laptop("machine", "add", "atlas").stdout
    assert listed_machines() == (stored.RemoteMachine("atlas", "atlas", f"{BIN}/sot-tui"),)
    assert atlas.ask("ping")
    (atlas.home / ".profile").unlink()
    assert laptop("machine", "list").stdout == f"atlas  atlas  connected, sot-tui {about.get_package_version()}\n"
    assert "keep running" in laptop("machine", "remove", "atlas").stdout
    assert listed_machines() == ()
    assert atlas.ask("ping")
    for call in other_machines.calls():
        assert all(
            f"-o {option} " in call for option in ("ForwardAgent=no", "ClearAllForwardings=yes", "BatchMode=yes")
        )


def test_help_after_other_arguments_runs_nothing_on_the_machine(other_machines, laptop):
    other_machines.add("atlas")
    assert "Usage: sot-tui away" in laptop("--on", "atlas", "away", "on", "--help").stdout
    assert not other_machines.calls()


def test_add_installs_and_stores_nothing_if_sot_tui_is_missing_or_the_host_unreachable(other_machines, laptop):
    atlas = other_machines.add("atlas", listed=False)
    atlas.set_login("sh -c 'exit 127'")
    assert "not installed there; add --install" in laptop("machine", "add", "atlas", code=1).stderr
    assert "Could not resolve hostname nowhere" in laptop("machine", "add", "nowhere", code=1).stderr
    assert listed_machines() == ()
    assert len(other_machines.calls()) == 3


def test_wheel_for_another_machine_runs_as_the_same_version(tmp_path):
    name, data = adding.build_wheel()
    zipfile.ZipFile(BytesIO(data)).extractall(tmp_path)
    (tmp_path / "msgspec").symlink_to(msgspec.__path__[0])  # -S hides our own installation, and with it the libraries
    printed = subprocess.check_output([sys.executable, "-S", "-m", "sot_tui", "--version"], cwd=tmp_path, text=True)
    assert about.get_package_version() in name
    assert about.get_package_version() in printed
    assert "Requires-Dist: textual" in next(tmp_path.glob("*.dist-info/METADATA")).read_text()


@pytest.mark.parametrize("target", ["-oProxyCommand=x", "a b", "a;b", "", "me@-x", "host:22", "a\nb", "$(x)", "é"])
def test_host_that_is_not_an_ssh_destination_is_refused(target):
    with pytest.raises(UsageError):
        stored.parse_machine(target)


@pytest.mark.parametrize(
    ("target", "name"),
    [("Atlas", "atlas"), ("me@gpu.example.org", "gpu"), ("10.0.0.7", "10.0.0.7"), ("ssh://me@box:2222", "box")],
)
def test_machine_is_named_after_its_host(target, name):
    assert stored.parse_machine(target) == stored.RemoteMachine(name, target)


@pytest.mark.parametrize("word", ["it's", 'a "b" $c `d`', "a\\b!", "", "*", "two\nlines"])
def test_arguments_reach_the_other_machine_unchanged(word):
    command = f"printf %s {ssh.quote_for_login_shell(word)}"
    assert subprocess.check_output(["sh", "-c", command], text=True) == word


def test_only_the_user_can_answer_a_remote_agent_from_here(atlas, claude, laptop):
    hook = claude.ask()
    need = wait_for_permission(laptop)
    assert (need["machine"], need["id"][-6:]) == ("atlas", "@atlas")
    assert f"{need['id']}  api@atlas" in laptop("needs").stdout
    listed = json.loads(laptop("list", "--json").stdout)
    assert [(one["listed_as"], one["state"]) for one in listed["sessions"]] == [("api@atlas", "blocked")]
    assert listed["counts"]["needs_you"] == 1
    assert listed["sessions"][0]["git"] is None
    assert "blocked" in laptop("wait", "api@atlas", code=4).stdout
    assert "only a person" in laptop("answer", need["id"], "1", code=1, below=AS_AN_AGENT).stderr
    assert not hook.has_finished()
    laptop("answer", need["id"], "1")
    assert hook.decision()["behavior"] == "allow"
    assert "by a command on lap, over ssh" in atlas.read_event_log()
    log = Path(paths.events_log_path(os.environ)).read_text()
    assert "refused: it runs below" in log
    assert log.count("answer_need for atlas") == 2
    claude.set_status("idle")
    until(lambda: "blocked" not in laptop("--on", "atlas", "list").stdout)
    assert "@api@atlas: done" in laptop("--on", "atlas", "wait", "api").stdout


def test_remote_machine_refuses_an_answer_if_its_ssh_session_runs_below_an_agent(atlas, claude, laptop):
    hook = claude.ask()
    need = wait_for_permission(laptop)
    atlas.set_login(CLAUDECODE="1")
    assert "only a person" in laptop("answer", need["id"], "1", code=1).stderr
    assert not hook.has_finished()


@pytest.mark.usefixtures("claude")
def test_prompt_with_a_condition_waits_on_the_remote_machine(atlas, laptop):
    until(lambda: atlas.ask("tui.fleet")["sessions"])
    when = time.strftime("at %H:%M", time.localtime(time.time() + 7200))
    assert when in laptop("prompt", "api@atlas", "--when", when, "hello").stdout
    (line,) = json.loads(laptop("list", "--json").stdout)["sessions"]
    assert len(line["waiting_prompts"]) == 1


def test_listings_say_that_a_machine_is_down_and_never_report_all_clear(atlas, laptop):
    atlas.disconnect()
    done = laptop("needs")
    assert done.stdout == "nothing is known about atlas; nobody else needs you\n"
    assert "No route to host" in done.stderr
    assert json.loads(laptop("list", "--json").stdout)["machines"][0]["state"] == "lost"
    assert "atlas cannot be reached" in laptop("prompt", "api@atlas", "hello", code=1).stderr
    assert "No route to host" in laptop("--on", "atlas", "needs", code=1).stderr
    findings = json.loads(
        preloaded.run([f"{BIN}/sot-tui", "doctor", "--json"], capture_output=True, check=False).stdout
    )
    assert any(one["what"] == "machines" and "No route" in one["fact"] for one in findings["findings"])


def test_plan_for_a_machine_and_its_hints_name_that_machine(atlas, laptop):
    program = atlas.home / ".local/bin/claude"
    program.parent.mkdir(parents=True, exist_ok=True)
    program.touch(0o755)
    result = laptop(
        "spawn", "atlas:api", "--task", "x", "--when", time.strftime("%H:%M", time.localtime(time.time() + 9000))
    )
    assert result.stdout.startswith("On atlas:")
    assert "sot-tui --on atlas despawn" in result.stdout
    assert "this machine" not in f"{result.stdout}{result.stderr}".lower()


def test_remote_spawn_lets_that_machine_judge_the_folder(atlas, laptop):
    assert "atlas: " in laptop("spawn", "atlas:missing", "--agent", "none", code=1).stderr
    assert "On atlas: started" in laptop("spawn", "atlas:api", "--agent", "none").stdout
    refusal = laptop("spawn", "atlas:api", "--agent", "none", code=1).stderr
    name = refusal.partition("sot-tui review ")[2].partition(". ")[0]
    assert "No review is running" in laptop("review", f"{name}@atlas", "--cancel", code=1).stderr
    (atlas.home / "web").mkdir()
    laptop("--on", "atlas", "spawn", f"{os.environ['HOME']}/web", "--agent", "none")  # as the shell expands ~/web
    (atlas.home / "docs").mkdir()
    laptop("join")
    laptop("spawn", "--endpoint", "ssh:atlas", "~/docs", "--agent", "none")
    roots = {row["project_root"] for row in atlas.ask("workspace.list")["workspaces"]}
    assert roots == {f"{atlas.home}/{name}" for name in ("api", "web", "docs")}
    assert "web@atlas" in laptop("list").stdout
    assert "atlas" not in laptop("list", "--local").stdout


def test_on_runs_any_other_command_there_but_not_for_an_agent(atlas, laptop):
    assert atlas.env["SOT_COMM_HOME"] in laptop("--on", "atlas", "info").stdout
    assert "no command 'it's'" in laptop("--on=atlas", "it's", code=2).stderr
    assert "only you" in laptop("--on", "atlas", "info", code=1, below=AS_AN_AGENT).stderr
    assert dispatch.main(["--on"]) == 2


def test_hub_is_listed_until_it_is_removed_and_linked_laptops_are_named(monkeypatch):
    hosts = Path(paths.hosts_file_path(os.environ))
    hosts.parent.mkdir(parents=True, exist_ok=True)
    hosts.write_text('hub = "atlas"\n[host.atlas]\ndaemon = true\n[host.lap]\ndaemon = true\nfrontend = true\n')
    monkeypatch.setenv("SOT_SELF_HOST", "atlas")
    assert (listed_machines(), stored.list_hosts_toml_machines_not_added(get_current_comm_home(), os.environ)) == (
        (),
        ("lap",),
    )
    monkeypatch.setenv("SOT_SELF_HOST", "lap")
    assert listed_machines() == (stored.RemoteMachine("atlas", "atlas", is_hub=True),)
    stored.remove_machine(get_current_comm_home(), os.environ, "atlas")
    assert (listed_machines(), stored.list_hosts_toml_machines_not_added(get_current_comm_home(), os.environ)) == (
        (),
        (),
    )


def test_unknown_sotd_comm_verb_is_passed_to_another_sotd_and_doctor_says_so(tmp_path, monkeypatch):
    def run(*words):
        return subprocess.run([f"{BIN}/{words[0]}", *words[1:]], capture_output=True, text=True, check=False)

    other = tmp_path / "sotd"
    other.write_text('#!/bin/sh\necho "other $*"; exit 7\n')
    other.chmod(0o700)
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:{tmp_path}")
    passed_on = run("sotd", "comm", "new-verb", "--flag", "a b")
    assert (passed_on.returncode, passed_on.stdout) == (7, "other comm new-verb --flag a b\n")
    assert "other" not in run("sotd", "comm", "list").stdout
    assert str(other) in run("sot-tui", "doctor").stdout
    other.write_text(f'#!/bin/sh\nexec "{BIN}/sotd" "$@"\n')
    assert "comm has no command" in run("sotd", "comm", "new-verb").stderr
