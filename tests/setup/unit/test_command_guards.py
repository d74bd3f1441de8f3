"""The set-up and listing commands change only what was agreed to, and report what is wrong or unknown."""

import json
import os
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from sot_tui.base import program
from sot_tui.base.errors import RefusedError
from sot_tui.comm import mounts
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet import labels, scan
from sot_tui.fleet.values import State
from sot_tui.history import finished as finished_turns
from sot_tui.history.files import TranscriptArchive
from sot_tui.setup import probes
from sot_tui.verbs import despawn, hooks, list as list_verb, prompt_channel
from sot_tui.verbs.shared import fleet_snapshot, planning
from sot_tui.verbs.worktree import changes
from tests.support.in_process_commands import run
from tests.support.screens.scenes import Scene

__all__ = ["run"]
pytestmark = pytest.mark.guard


@pytest.fixture
def settings(monkeypatch):
    """Return the path of Claude Code's settings, on a machine where sot-tui is installed for good."""
    for module in (program, hooks):
        monkeypatch.setattr(module, "require_permanent_install", lambda _: None)
    (folder := Path(os.environ["HOME"], ".claude")).mkdir()
    return folder / "settings.json"


def test_setup_changes_nothing_without_a_terminal_or_a_permanent_install(run, settings, monkeypatch):
    monkeypatch.setattr(os, "isatty", lambda _: False)
    assert "add --yes" in run("setup")[2]
    monkeypatch.setattr(program, "require_permanent_install", Mock(side_effect=RefusedError("temporary")))
    assert run("setup", "--yes")[:2] == (1, "")
    assert not settings.exists()


def test_hooks_removes_only_the_named_part_and_fails_if_they_would_not_run(run, settings):
    assert (
        run("hooks", "install", "--usage")[0]
        == run("hooks", "uninstall", "--usage")[0]
        == run("hooks", "status")[0]
        == 0
    )
    settings.write_text(json.dumps(json.loads(settings.read_text()) | {"disableAllHooks": True}))
    assert run("hooks", "status")[0] == 1
    settings.write_text("{")
    code, out, _ = run("hooks", "status", "--json")
    assert (code, "fault" in json.loads(out)["agents"][0]) == (1, True)


def test_info_tells_unreadable_from_missing(run, monkeypatch):
    monkeypatch.setattr(probes, "stat_path", lambda *_: SimpleNamespace(error="denied", mode=None))
    monkeypatch.setattr(mounts, "read_lock_manager_record", Mock(side_effect=OSError(13, "denied")))
    facts = json.loads(run("info", "--json")[1])
    assert ({path["there"] for path in facts["paths"]}, facts["lock_manager"]["fault"]) == ({None}, "denied")


def test_listing_when_the_agents_cannot_be_read_then_it_only_fails(run, monkeypatch):
    monkeypatch.setattr(fleet_snapshot, "read_all_agent_states", lambda _: None)
    for words in (["needs"], ["list", "--json"], ["changes", "@peer"]):
        assert run(*words) == (1, "", "")


def test_listing_cannot_be_overwritten_by_an_agents_text(run, monkeypatch):
    text, scene = "a\rb", Scene({"shop": "o"})
    rows = {"shop": scene.fleet.rows["shop"]._replace(root=f"/{text}")}
    planned = {"t": Mock(listed_as=text, **{"describe_wait.return_value": ""})}
    monkeypatch.setattr(
        scan, "read_agent_states", lambda *_: scene.fleet._replace(agents={}, rows=rows, planned=planned)
    )
    monkeypatch.setattr(
        labels,
        "build_agent_label",
        lambda *_: SimpleNamespace(name=text, name_and_title=text, title=text, kind_and_location=""),
    )
    run.book({})
    code, out, _ = run("list")
    assert (code, out.count("b\n"), "\r" in out) == (0, 2, False)
    verdict = SimpleNamespace(reported=State.WORKING, summary=text, fact="", source="screen", since=None)
    assert list_verb._format_status_line(Mock(is_user=False, status=lambda _: verdict), 0).isprintable()


def test_finished_prints_harmless_text_and_names_skipped_files(run, monkeypatch):
    group = SimpleNamespace(period="Today", project="a\rb", turns=[])
    monkeypatch.setattr(finished_turns, "list_finished_turns", lambda *_, **__: [group])
    monkeypatch.setattr(TranscriptArchive, "describe_skipped_files", lambda _: "1 file was skipped")
    _, out, err = run("finished")
    assert (out[:8], "\r" in out, err) == ("Today: a", False, "1 file was skipped\n")


def test_agent_on_another_machine_never_gets_the_git_status_of_a_folder_here(run):
    listed = [{"here": here, "work_folder": str(run.project)} for here in (True, False)]
    changes.add_git_status_to_agents_json(get_current_comm_home(), listed)
    assert [bool(agent["git"]) for agent in listed] == [True, False]


def test_despawn_finds_a_terminal_only_by_its_exact_name(run, monkeypatch):
    monkeypatch.setattr(scan, "read_agent_states", lambda *_: Scene({"shop": "o"}).fleet)
    monkeypatch.setattr(labels, "display_name", lambda *_: "shop")
    home = get_current_comm_home()
    assert [despawn._find_terminal_id_by_name(home, name) for name in ("shop", "sho")] == ["shop", ""]
    run.registry("damaged")
    assert despawn._find_terminal_id_by_name(home, "shop") == ""


def test_spawn_with_planning_options_starts_no_agent_now(run, monkeypatch):
    monkeypatch.setattr(planning, "plan_tasks", lambda *_: 0)
    assert run("spawn", "--task", "Fix it", "--dry-run") == (0, "", "")
    assert run("spawn", "--skip", "1")[0] == 2


def test_plugin_error_is_kept(monkeypatch):
    errors = []
    monkeypatch.setattr(prompt_channel, "os", SimpleNamespace(read=lambda *_: b'{"type":"error"}\n{"type"'))
    assert prompt_channel._PluginLineReader(errors.append).read_complete_lines() == b'{"type":"error"}\n'
    assert errors == [b'{"type":"error"}']
