"""Setup changes only what it has shown, and its removal takes only what it has created."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.agents.report import BLOCKED, StatusReport
from sot_tui.agents.sessions.session import BY_SIGNAL_FILE, RESTART, SET_UP, Session
from sot_tui.base import program
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.hooks import plugin
from sot_tui.setup import missing_steps, other_sotd, other_terminals, scripts, services
from sot_tui.setup.other_terminals import SetupComponent as Part
from tests.terminals.rows.fake_capsules import BreakableDisk

pytestmark = pytest.mark.guard


class Account:
    """A home with Claude Code's config folder."""

    def __init__(self, folder):
        self.home, self.environ = CommHome(str(folder / "comm")), {"HOME": str(folder), "PATH": os.environ["PATH"]}
        self.settings, self.bin = folder / ".claude/settings.json", folder / "comm/bin"
        self.settings.parent.mkdir()

    def plan(self, **options):
        return other_terminals.plan_setup(self.home, self.environ, **options)

    def apply(self, plan=None, **options):
        return other_terminals.apply_setup_plan(self.home, self.environ, plan or self.plan(**options))

    def only(self, *parts):
        plan = self.plan()
        return plan._replace(changes=(plan.changes[0]._replace(parts=parts),), scripts="")

    def read(self):
        return json.loads(self.settings.read_text())


@pytest.fixture
def account(tmp_path):
    return Account(tmp_path)


def test_setup_when_removed_then_all_that_it_created_is_gone_and_forgotten(account):
    account.apply()
    account.apply(remove=True)
    assert (list(account.settings.parent.rglob("*.*")), account.bin.exists()) == ([], False)
    account.settings.write_text("{}")
    scripts.install_scripts(account.home, "0")
    account.apply()
    account.apply(remove=True)
    assert (account.read(), (account.bin / "comm-send.sh").exists()) == ({}, True)


@pytest.mark.parametrize("edit", ["add", "empty", "link", "delete"])
def test_removal_when_the_user_changed_the_created_settings_then_they_stay_so(account, tmp_path, edit):
    account.apply(account.only(Part.HOOKS))
    plan = account.plan(remove=True)
    if edit == "link":
        account.settings.symlink_to(account.settings.rename(tmp_path / "dotfile"))
    elif edit == "delete":
        account.settings.unlink()
    else:
        account.settings.write_text(json.dumps(account.read() | {"model": "opus"} if edit == "add" else {}))
    assert account.apply(plan).problems == ()
    assert (account.settings.exists() and account.read()) == {"add": {"model": "opus"}, "delete": False}.get(edit, {})


@pytest.mark.parametrize(("part", "key"), [(Part.HOOKS, "hooks"), (Part.STATUS_LINE, "statusLine")])
def test_setup_when_one_part_was_shown_then_no_other_is_installed(account, part, key):
    scripts.install_scripts(account.home, "0")
    account.apply(account.only(part))
    assert (list(account.read()), os.listdir(account.settings.parent)) == ([key], ["settings.json"])
    account.apply(remove=True)
    assert (account.bin / "comm-send.sh").exists()


def test_setup_when_the_users_own_files_are_in_the_way_then_it_says_that_they_stay(account):
    account.apply(account.only(Part.STATUS_LINE))
    line = account.read()["statusLine"]
    account.settings.write_text(json.dumps({"statusLine": line | {"command": line["command"] + "; date"}}))
    assert "was edited, and stays" in account.plan().notes[0]
    account.settings.write_text('{"statusLine": 1}')
    target = account.plan().changes[0].target
    for path in (
        Path(next(iter(target.get_extra_files_to_install().values()))),
        Path(target.folder, plugin.INSTALL_FOLDER, "SKILL.md"),
    ):
        path.parent.mkdir(parents=True)
        path.write_text("Mine")
    assert [("is your own" in note, "no status line" in note) for note in account.plan().notes] == [
        (True, False)
    ] * 2 + [(False, True)]


def test_setup_when_a_file_becomes_unusable_then_it_is_kept_and_reported(account):
    plan = account.plan()
    account.settings.write_text("{")
    ensure_comm_home(account.home)
    account.bin.touch()
    assert (len(account.plan().problems), len(account.apply(plan).problems)) == (1, 2)
    assert (account.settings.read_text(), account.bin.is_file()) == ("{", True)


def test_setup_when_run_from_a_cache_or_not_needed_then_it_writes_nothing(account, monkeypatch):
    monkeypatch.setattr(program, "format_temporary_install_warning", lambda _: "it runs from a cache")
    with pytest.raises(RefusedError, match="nothing was written"):
        account.apply()
    account.settings.parent.rmdir()
    assert account.plan().is_empty
    account.settings.parent.mkdir()
    account.bin.mkdir(parents=True)
    (account.bin / "comm-send.sh").write_text("theirs")
    assert account.plan().scripts == ""


def test_scripts_when_removed_then_those_of_other_programs_stay(account):
    scripts.install_scripts(account.home, "0")
    for name in ("comm-send.sh", "../VERSION"):
        (account.bin / name).write_text("theirs")
    (account.bin / "../outside").write_bytes(scripts.render_script("comm-poll.sh"))
    with (account.bin / scripts.MANIFEST).open("a") as manifest:
        manifest.write("..\n../outside\na\0b\n")
    scripts.uninstall_scripts(account.home)
    assert (account.bin / scripts.MANIFEST).read_text() == "comm-send.sh\n"
    (account.bin / "comm-send.sh").unlink()
    scripts.uninstall_scripts(account.home)
    assert {"VERSION", "outside"} <= set(os.listdir(account.home.path))


def test_scripts_when_one_is_a_link_or_unreadable_then_they_do_not_count_as_installed(account):
    scripts.install_scripts(account.home, "0")
    (account.bin / "comm-send.sh").symlink_to((account.bin / "comm-send.sh").rename(account.bin / "mine"))
    assert scripts.inspect_scripts(account.home, "0").state is scripts.ScriptsInstallState.FOREIGN
    assert scripts.inspect_scripts(CommHome(str(account.bin / "mine")), "0").state is scripts.ScriptsInstallState.UNREAD


def test_waiting_session_when_it_cannot_be_answered_then_only_a_step_that_helps_is_named(account):
    def find_step(**fields):
        session = Session("claude", "1", report=StatusReport(BLOCKED))._replace(**fields)
        return missing_steps.annotate_with_missing_setup_step(account.home, account.environ, session).missing_step

    assert [find_step(), find_step(row="ws-1"), find_step(report=StatusReport()), find_step(account="/other")] == [
        SET_UP,
        "",
        "",
        "",
    ]
    (account.settings.parent.parent / ".codex").mkdir()
    assert find_step(agent="codex") == ""
    account.apply(account.only(Part.HOOKS))
    assert [find_step(), find_step(door=BY_SIGNAL_FILE)] == [RESTART, ""]


@pytest.mark.parametrize(
    ("name", "reason"), [("STEWARD_NTFY_DISABLED", "turned off"), ("SOT_WORKSPACE_ID", "outside an agent")]
)
def test_push_setup_when_it_would_have_no_effect_then_it_says_why(name, reason):
    assert reason in missing_steps.explain_why_push_setup_has_no_effect({name: "1"})


def test_other_sotd_when_it_is_ours_relative_or_leads_back_then_it_is_not_run(tmp_path, monkeypatch):
    runs = []
    monkeypatch.setattr(os, "execve", lambda path, _, environ: runs.append((path, environ)))
    monkeypatch.chdir(tmp_path)
    for folder, text in (("project", ""), ("ours", "import sot_tui"), ("theirs", "")):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "sotd").write_text(f"#!/bin/sh\n{text}")
        (tmp_path / folder / "sotd").chmod(0o700)
    other_sotd.exec_other_sotd_if_present({"PATH": f"project:{tmp_path}/ours:{tmp_path}/theirs"}, ["comm", "x"])
    other_sotd.exec_other_sotd_if_present(runs[0][1], ["comm", "x"])
    assert [path for path, _ in runs] == [f"{tmp_path}/theirs/sotd"]
    monkeypatch.setattr(program, "install_folder", lambda: str(tmp_path))
    monkeypatch.setenv("PATH", "project")
    assert services.find_sotd_executable() == ""


def test_service_file_when_written_then_it_has_no_password_and_odd_values_stay_values(tmp_path):
    environ = {
        "HOME": f"{tmp_path}/<h>",
        "https_proxy": "http://me:secret@proxy",
        "STEWARD_NTFY_TOKEN": "secret",
        "LANG": "<l>",
    }
    unit, plist = (services.build_service_file(environ, "/<c>", platform) for platform in ("linux", "darwin"))
    assert [word for word in ("secret", "<h>", "<l>", "<c>") if word in plist.text] == []
    Path(unit.path).parent.mkdir(parents=True)
    Path(f"{unit.path}.d").touch()
    with pytest.raises(UnreadableError):
        services.find_missing_keep_alive_settings(Disk(), unit, unit.text)


def test_setup_when_hooks_or_the_service_cannot_be_written_then_it_names_the_file(account, tmp_path):
    account.settings.write_text('{"hooks": 1}')
    assert "settings.json is left alone" in account.plan().problems[0]
    home, unit = (
        account.home._replace(disk=BreakableDisk()),
        services.build_service_file({"HOME": str(tmp_path)}, "/sotd", "linux"),
    )
    services.install_service_file(home, unit)
    home.disk.broken = {"replace": "", "unlink": ""}
    with pytest.raises(UnreadableError, match="could not be written"):
        services.install_service_file(home, unit._replace(text="new"))
    with pytest.raises(UnreadableError, match="could not be removed"):
        services.uninstall_service_file(home, unit)
