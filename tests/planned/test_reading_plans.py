"""Start conditions and the agents' settings, as people write them."""

import json
import time
import tomllib

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.base.errors import UsageError
from sot_tui.engine.planned import usual_way
from sot_tui.fleet import labels
from sot_tui.fleet.planned.conditions import format_condition, parse_condition
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.git.shell.agent_call import AgentCall


def evening():
    return time.mktime((2026, 12, 31, 22, 10, 0, 0, 0, -1))


@pytest.mark.parametrize(
    ("typed", "shown"),
    [
        ("", "now"),
        (" In  Turn", "in turn"),
        ("after @Shop/tax", "after Shop/tax"),
        ("after tax merged", "after tax is merged"),
        ("2am", "at 02:00"),
        ("at 12:30 AM", "at 00:30"),
        ("2027-01-05 14:00", "at 2027-01-05 14:00"),
        ("reset", "when the limit resets"),
    ],
)
def test_condition_is_shown_in_words_that_mean_the_same(typed, shown):
    condition = parse_condition(typed, evening())
    assert format_condition(condition, evening()) == shown
    assert parse_condition(shown, evening()) == condition
    assert not 0 < condition.at < evening()


@pytest.mark.parametrize("typed", ["soon", "at 2", "25:00", "13pm", "after @", "2027-02-30 1:00", "2020-01-01 1:00"])
def test_unclear_condition_is_refused(typed):
    with pytest.raises(UsageError):
        parse_condition(typed, evening())


@pytest.mark.parametrize(
    ("settings", "is_passed_on"),
    [
        ('projects."/r".trust_level = "trusted"', True),
        ('projects."/r".trust_level = "untrusted"', False),
        ('projects."/".trust_level = "trusted"', False),
        ("""projects."/r".trust_level = "trusted"\nprojects.'/w."x'.trust_level = "untrusted" """, False),
        ("damaged [", False),
    ],
)
def test_codex_gets_only_the_trust_that_the_user_gave(tmp_path, settings, is_passed_on):
    (tmp_path / "config.toml").write_text(settings)
    arguments = get_adapter("codex").pass_on_trust({"CODEX_HOME": str(tmp_path)}, "/r", ['/w."x'])
    assert [tomllib.loads(text) for text in arguments[1:]] == [
        {"projects": {'/w."x': {"trust_level": "trusted"}}}
    ] * is_passed_on


def test_permission_mode_comes_from_the_arguments_before_the_settings(tmp_path):
    environ = {"CLAUDE_CONFIG_DIR": str(tmp_path), "CODEX_HOME": str(tmp_path)}
    claude = get_adapter("claude")
    assert claude.describe_stops(environ, "/r", ()) is None
    (tmp_path / "settings.json").write_text(json.dumps({"permissions": {"defaultMode": "plan"}}))
    assert "auto mode" in claude.find_first_question(environ, "/r")
    assert "approve its plan" in claude.describe_stops(environ, "/r", ())
    assert claude.describe_stops(environ, "/r", ("--permission-mode=auto",)) == ""
    assert "asks" in get_adapter("codex").describe_stops(environ, "/r", ())
    assert get_adapter("codex").describe_stops(environ, "/r", ("-c", 'approval_policy="never"')) == ""


def test_task_that_is_listed_beside_its_new_agent_keeps_a_readable_name():
    task = PlannedTask("task:1", "Fix it", "/shop", "/shop", "/worktrees/shop-wt-fix", "fix", "claude")
    row = RowSnapshot("r", "r", "shop-wt-fix", task.folder, "claude", "starting")
    names = labels.get_display_names_by_key(Fleet(rows={"r": row}, planned_tasks={task.id: task}))
    assert names == {"row:r": "shop/fix", "task:1": "shop/fix (task)"}


@pytest.mark.parametrize(
    ("agent", "settings", "alias", "argv", "expected"),
    [
        ("claude", {}, (), (), True),
        ("claude", {}, ("--dangerously-skip-permissions",), (), False),
        ("claude", {}, ("--dangerously-skip-permissions",), ("--permission-mode", "plan"), True),
        ("claude", {"settings.json": '{"permissions": {"defaultMode": "bypassPermissions"}}'}, (), (), False),
        ("codex", {}, (), ("-a", "never"), True),
        ("codex", {}, (), ("--yolo",), False),
        ("codex", {"config.toml": 'sandbox_mode = "danger-full-access"'}, (), (), False),
        ("codex", {"config.toml": 'sandbox_mode = "danger-full-access"'}, (), ("-s", "read-only"), True),
        ("gemini", {}, (), (), True),
        ("gemini", {}, ("--yolo",), (), False),
        ("pi", {}, (), (), None),
    ],
)
def test_whether_an_agent_is_guarded_comes_from_its_arguments_alias_and_settings(
    tmp_path, agent, settings, alias, argv, expected
):
    for name, text in settings.items():
        (tmp_path / name).write_text(text)
    call = AgentCall({"CLAUDE_CONFIG_DIR": str(tmp_path), "CODEX_HOME": str(tmp_path)}, arguments=alias)
    assert usual_way.is_guarded(catalog.get_agent_definition(agent), call, argv, "/r") is expected
