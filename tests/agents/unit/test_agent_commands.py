"""The commands that list, start and remove agents act on the right one, and print harmless text."""

from types import SimpleNamespace

import pytest

from sot_tui.cli.commands import despawn, prompt_channel
from sot_tui.cli.commands.worktree import changes
from sot_tui.cli.shared import fleet_snapshot, text_listing
from sot_tui.cli.shared.planned import command as planning
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet import labels
from sot_tui.fleet.reading import scan
from sot_tui.fleet.values.states import State
from sot_tui.history import finished as finished_turns
from sot_tui.history.files import TranscriptArchive
from tests.planned.stand_ins import make_task
from tests.support.in_process_commands import run
from tests.support.screens.scenes import Scene

__all__ = ["run"]

pytestmark = pytest.mark.guard


def test_listing_only_fails_if_the_agents_cannot_be_read(run, monkeypatch):
    monkeypatch.setattr(fleet_snapshot, "read_all_agent_states", lambda _: None)
    for words in (["needs"], ["list", "--json"], ["changes", "@peer"]):
        assert run(*words) == (1, "", "")


def test_listing_cannot_be_overwritten_by_an_agents_text(run, monkeypatch):
    text = "a\rb"
    scene = Scene({"shop": "o"})
    rows = {"shop": scene.fleet.rows["shop"].replace(root=f"/{text}")}
    planned = {"t": make_task(short_name=text)}
    monkeypatch.setattr(
        scan, "scan_fleet", lambda *_, **__: scene.fleet.replace(registry_entries={}, rows=rows, planned_tasks=planned)
    )
    monkeypatch.setattr(
        labels,
        "build_agent_label",
        lambda *_: SimpleNamespace(name=text, name_and_title=text, title=text, agent="codex", kind_and_location=""),
    )
    run.book({})
    code, out, _ = run("list")
    assert (code, out.count("b\n"), "\r" in out) == (0, 2, False)
    verdict = SimpleNamespace(reported=State.WORKING, summary=text, fact="", source="screen", since=None)
    assert text_listing.format_status_line(verdict, 0).isprintable()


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
    monkeypatch.setattr(scan, "scan_fleet", lambda *_, **__: Scene({"shop": "o"}).fleet)
    monkeypatch.setattr(labels, "display_name", lambda *_: "shop")
    home = get_current_comm_home()
    assert [bool(despawn._find_listed_agent(home, name)) for name in ("shop", "sho")] == [True, False]
    run.registry("damaged")
    assert despawn._find_listed_agent(home, "shop") is None


def test_spawn_with_planning_options_starts_no_agent_now(run, monkeypatch):
    monkeypatch.setattr(planning, "plan_tasks", lambda *_: 0)
    assert run("spawn", "--task", "Fix it", "--dry-run") == (0, "", "")
    assert run("spawn", "--skip", "1")[0] == 2


def test_plugin_error_is_kept(monkeypatch):
    errors = []
    monkeypatch.setattr(prompt_channel, "os", SimpleNamespace(read=lambda *_: b'{"type":"error"}\n{"type"'))
    assert prompt_channel._PluginLineReader(errors.append).read_complete_lines() == b'{"type":"error"}\n'
    assert errors == [b'{"type":"error"}']
