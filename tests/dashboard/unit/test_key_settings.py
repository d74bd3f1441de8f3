"""The `[keys]` table of the settings: its spellings, its problems, and the keys that result."""

import pytest
from textual.events import Key

from sot_tui.base.config import load_config
from sot_tui.cli.commands import info
from sot_tui.keys import names
from sot_tui.keys.contexts import KeyContext
from sot_tui.keys.keymap import Keymap, get_default_keys
from sot_tui.keys.names import parse_key
from sot_tui.keys.settings import get_section_name_for_key_context, load_keymap
from sot_tui.keys.table import TABLE
from sot_tui.screens import actions


@pytest.fixture
def load(tmp_path):
    def load(text):
        (tmp_path / "sot").mkdir(exist_ok=True)
        (tmp_path / "sot" / "tui.toml").write_text(text)
        settings = load_config({"XDG_CONFIG_HOME": str(tmp_path)})
        assert not settings.warnings
        return load_keymap(settings)

    return load


@pytest.mark.parametrize(
    ("key", "spellings"),
    [
        ("ctrl+s", ["Ctrl+S", "^s", "C-s", "<c-s>", "control + s"]),
        ("X", ["X", "shift+x"]),
        ("pagedown", ["PgDn", "Page Down", "page_down"]),
        ("alt+ctrl+-", ["ctrl+alt+-", "M-C-minus"]),
        ("^", ["^"]),
    ],
)
def test_key_spelled_as_in_other_programs_is_understood(key, spellings):
    assert set(map(parse_key, spellings)) == {key}


@pytest.mark.parametrize(
    ("entry", "problem"),
    [
        ('snooze = "x"', "'snooze' cannot have x, which is the key for the action 'end' in the list of agents"),
        ('snooze = "q"', "the key for the action 'quit' everywhere"),
        ('snooze = "j"', "the key for the action 'down' in a list"),
        ('snooze = "f9"', "which is your next_need_key"),
        ('snoze = "s"', "there is no action 'snoze'; perhaps 'snooze' is meant"),
        ('snooze = "hyper+s"', "is not a key"),
        ('snooze = "ctrl+m"', "cannot be told from enter"),
        ("snooze = 1.5", "needs a key in quotes"),
        ("back = []", "'back' needs a key"),
        ('answer = "s"', "needs ten different keys"),
        ('new_line = "s"', "needed for typing"),
        ("bell = true", "move it above [keys]"),
        ('changes.copy = "s"', "perhaps 'in_changes' is meant"),
        ('in_wall.snooze = "s"', "no action 'snooze' in [keys.in_wall]"),
    ],
)
def test_unusable_entry_is_reported_with_its_line_and_the_others_apply(load, entry, problem):
    keymap, (warning,) = load(f'[keys]\npin = "f2"\n{entry}\n')
    assert problem in warning
    assert warning.endswith("(line 3)")
    assert keymap.changes == {(KeyContext.AGENTS, "pin"): ("f2",)}


def test_swapped_keys_do_not_conflict(load):
    keymap, warnings = load('[keys.in_agents]\nsnooze = "p"\npin = "z"\n')
    assert (warnings, [keymap.translate_to_default_key(key, KeyContext.AGENTS) for key in "pzx"]) == (
        [],
        ["z", "p", "x"],
    )


@pytest.mark.guard
def test_keys_that_type_or_depend_on_the_layout_are_not_taken_for_actions():
    keymap = Keymap({(KeyContext.EVERYWHERE, "command_palette"): ("x",)})
    assert keymap.translate_to_default_key("x", KeyContext.PROMPT, in_text_field=True) == "x"
    with pytest.raises(names.UnknownKeyError, match="layout"):
        names.parse_key("shift+1")


def test_entry_is_refused_too_if_it_needs_a_key_that_a_refused_entry_would_free(load):
    keymap, warnings = load('[keys]\npin = "z"\nsnooze = "x"\n')
    assert (len(warnings), keymap.changes) == (2, {})


def test_text_fields_keep_their_own_key_when_a_letter_is_bound_for_all_screens(load):
    keymap, _ = load('[keys]\nopen_editor = "i"\n')
    assert keymap.translate_to_default_key("i", KeyContext.CHANGES) == "o"
    assert [keymap.translate_to_default_key(key, KeyContext.PROMPT, in_text_field=True) for key in ("i", "ctrl+o")] == [
        "i",
        "ctrl+o",
    ]


def test_new_key_of_every_rebound_action_maps_to_its_default(load):
    for action in TABLE:
        keys = [f"alt+{digit}" for digit in range(len(action.keys) if action.takes_key else 1)]
        keymap, warnings = load(f"[keys.{get_section_name_for_key_context(action.where)}]\n{action.name} = {keys}\n")
        defaults = get_default_keys(action)
        assert (warnings, keymap.translate_to_default_key(keys[0], action.where)) == ([], defaults[0]), action
        assert keymap.translate_to_default_key(defaults[0], action.where) is None, action


def test_older_settings_keep_working_if_they_use_the_key_of_a_new_action(load):
    keymap, warnings = load('[keys]\nnew_agent = "="\n')
    assert (warnings, keymap.translate_to_default_key(parse_key("="), KeyContext.AGENTS)) == ([], "n")


def test_screen_keeps_its_own_default_key_when_the_default_is_listed_beside_a_new_key(load):
    keymap, warnings = load('[keys]\nnew_agent = ["n", "ctrl+n"]\n')
    assert warnings == []
    assert keymap.changes[KeyContext.AGENTS, "new_agent"] == ("n", "ctrl+n")
    assert keymap.changes[KeyContext.MACHINES, "new_agent"] == ("enter", "ctrl+n")


def test_info_lists_the_actions_with_the_keys_in_effect(load, tmp_path, monkeypatch, capfd):
    load('[keys]\nsnooze = "f2"\n')
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    assert info.main(["--keys"]) == 0
    rows = [line.split()[:2] for line in capfd.readouterr().out.splitlines() if line.startswith("  ")]
    assert ["snooze", "f2"] in rows
    assert len(rows) == len(TABLE)


@pytest.mark.guard
def test_rebound_key_runs_its_action_without_typing_its_default(monkeypatch):
    monkeypatch.setattr(actions, "_keymap", Keymap({(KeyContext.AGENTS, "reply"): ("f2",)}))
    key = actions.translate_rebound_key_to_default(Key("f2", None), "f2", KeyContext.AGENTS, in_text_field=False)
    assert (key.key, key.character) == ("r", None)
