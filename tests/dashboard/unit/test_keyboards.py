"""What a terminal sends on any keyboard layout is read as the text that was typed, or as the same shortcut."""

import json
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from sot_tui.engine.client import KeyPress
from sot_tui.engine.terminals.capsule.keys import encode_key
from sot_tui.engine.terminals.terminal_values import TerminalInputModes
from sot_tui.screens.internals.key_parser import KeyParser, get_original_key_press, get_us_key_event

RECORDED = json.loads((Path(__file__).parents[2] / "data/keyboards/recorded.json").read_text(encoding="utf-8"))
EACH_RECORDING = pytest.mark.parametrize(
    "recording", RECORDED, ids=lambda entry: f"{entry['terminal']}-{entry['layout']}"
)

# Not recorded. Each case is: the keys, the bytes, the key's name in the dashboard, and what an agent must get.
FROM_SOURCES = {
    # `KeyCode::encode` in termwiz/src/input.rs, with modifyOtherKeys 1.
    "WezTerm": [
        ("French Shift+1", "\x1b[27;2;49~", "1", "1"),
        ("French Shift+µ", "\x1b[27;2;181~", "µ", "µ"),
        ("German Shift+Ü", "\x1b[27;2;220~", "Ü", "Ü"),
        ("German Shift+3", "\x1b[27;2;167~", "section_sign", "§"),
        ("Russian Shift+Д", "\x1b[27;2;1044~", "Д", "Д"),
        ("Russian Ctrl+C", "\x1b[27;5;1089~", "ctrl+c", "\x03"),
        ("Greek Ctrl+S", "\x1b[27;5;963~", "ctrl+s", "\x13"),
        ("Ctrl+S with Caps Lock", "\x1b[27;5;83~", "ctrl+s", "\x13"),
        ("Shift+Tab", "\x1b[27;2;9~", "shift+tab", "\x1b[Z"),
    ],
    # `KeyEvent::encode_kitty` in wezterm-input-types/src/lib.rs, which adds text to chords too.
    "WezTerm with enable_kitty_keyboard": [
        ("Ctrl+C", "\x1b[99;5;99u", "ctrl+c", "\x03"),
        ("Alt+B", "\x1b[98;3;98u", "alt+b", "\x1bb"),
        ("Russian Alt+B", "\x1b[1080::98;3;1080u", "alt+b", "\x1bb"),
        ("German Option+5", "\x1b[91::53;3;91u", "left_square_bracket", "["),
        ("German Option+L", "\x1b[50:64:108;3;64u", "at", "@"),
    ],
    # `kitty` in src/input/key_encode.zig.
    "Ghostty": [
        ("French Shift+2", "\x1b[233:50:50;2;50u", "2", "2"),
        ("French é", "\x1b[233::50;;233u", "é", "é"),
        ("French dead ^, then e", "\x1b[101;;234u", "ê", "ê"),
        ("French Ctrl+Z", "\x1b[122::119;5u", "ctrl+z", "\x1a"),
        ("German AltGr+Q", "\x1b[113;;64u", "at", "@"),
        ("German Option+L", "\x1b[108;3;64u", "at", "@"),
        ("Russian Д with Caps Lock", "\x1b[1076::108;65;1044u", "Д", "Д"),
        ("Russian Ctrl+C", "\x1b[1089::99;5u", "ctrl+c", "\x03"),
        ("Russian Ctrl+]", "\x1b[1098::93;5u", "ctrl+right_square_bracket", "\x1d"),
        ("Alt+Shift+.", "\x1b[46:62;4u", "alt+greater_than_sign", "\x1b>"),
        ("Enter on the keypad", "\x1b[57414;129u", "enter", "\r"),
        ("/ on the keypad", "\x1b[57410;129u", "slash", "/"),
    ],
    # Pull request 741 of gnachman/iTerm2 gives the bytes before and after it.
    "iTerm2": [
        ("Russian Ctrl+C, up to 3.6", "\x1b[1089;5u", "ctrl+c", "\x03"),
        ("Russian Ctrl+C", "\x1b[1089::99;5u", "ctrl+c", "\x03"),
    ],
    # It has neither protocol, so these are plain text, and what its keyboard settings send for Option.
    "Apple's Terminal": [
        ("Russian Ctrl+C", "\x03", "ctrl+c", "\x03"),
        ("Russian Shift+Д", "Д", "Д", "Д"),
        ("German Option+L", "@", "at", "@"),
        ("Option+Left", "\x1bb", "ctrl+left", "\x1bb"),
    ],
}


def parse(data, *, for_agent=False):
    parser = KeyParser()
    parser.exact = for_agent
    return list(parser.feed(data))


def forward(data):
    """Return what an agent gets for the terminal's bytes."""
    presses = map(get_original_key_press, parse(data, for_agent=True))
    return b"".join(encode_key(press, TerminalInputModes()) for press in presses).decode()


def read_shortcuts(data):
    return "".join((get_us_key_event(event) or event).character for event in parse(data))


@EACH_RECORDING
def test_sentence_arrives_as_typed_in_a_text_box_and_in_an_agent(recording):
    data = recording["sentence_bytes"]
    assert "".join(event.character for event in parse(data)) == recording["sentence"]
    assert forward(data) == recording["sentence"]


@EACH_RECORDING
def test_control_keys_are_the_same_on_every_layout(recording):
    data = recording["ctrl_c_s_bytes"]
    assert [event.key for event in parse(data)] == ["ctrl+c", "ctrl+s"]
    assert forward(data) == "\x03\x13"


@EACH_RECORDING
def test_letter_keys_follow_the_position_only_where_it_is_reported(recording):
    data = recording["list_key_bytes"]
    has_positions = data.startswith("\x1b")
    assert read_shortcuts(data) == (recording["list_keys"] if has_positions else data)


@pytest.mark.parametrize(
    ("data", "name", "sent"),
    [pytest.param(*case, id=f"{terminal}-{keys}") for terminal, cases in FROM_SOURCES.items() for keys, *case in cases],
)
def test_keys_of_terminals_that_were_not_recorded(data, name, sent):
    assert [event.key for event in parse(data)] == [name]
    assert forward(data) == sent


@pytest.mark.parametrize(
    ("data", "shortcut"),
    [
        pytest.param("\x1b[97::113;;97u", "a", id="French a, on the Q key"),
        pytest.param("\x1b[233::50;;233u", "é", id="French é, on the 2"),
        pytest.param("\x1b[39::113;;39u", "'", id="Dvorak's apostrophe, on the Q key"),
        pytest.param("\x1b[59::113;;59u", "q", id="Greek question mark, on the Q key"),
        pytest.param("\x1b[46:44:47;2;44u", "?", id="Russian comma, on the question mark"),
        pytest.param("\x1b[1102:1070:46;2u", ">", id="Russian capital, on a sign"),
        pytest.param("\x1b[1086::106;65u", "J", id="Russian with Caps Lock"),
        pytest.param("\x1b[1495::106;;1495u", "j", id="Hebrew"),
    ],
)
def test_only_the_keys_of_non_latin_layouts_stand_for_other_keys(data, shortcut):
    assert read_shortcuts(data) == shortcut


@pytest.mark.parametrize("data", ["\x1b[57441u", "\x1b[57442;5u", "\x1b[57358u", "\x1b[97;1:3u", "\x1b[0;;27u"])
def test_modifiers_releases_and_control_codes_in_text_are_no_keys(data):
    assert parse(data) == []


def test_sentence_from_an_input_method_arrives_whole():
    sentence = "请修复登录页面的三个错误"
    assert forward(f"\x1b[0;;{':'.join(str(ord(character)) for character in sentence)}u") == sentence


def test_chord_with_an_unknown_position_keeps_its_letter():
    assert [get_original_key_press(event) for event in parse("\x1b[1489;5u")] == [KeyPress("ב", ctrl=True)]


CODES = st.one_of(st.just(""), st.integers(0, 0x500).map(str), st.integers(0xD700, 0x120000).map(str))


@given(key=st.integers(0, 0x120000) | st.integers(0, 0x500), fields=st.tuples(CODES, CODES, CODES, CODES))
def test_no_report_breaks_the_parser_or_makes_a_key_that_a_terminal_refuses(key, fields):
    data = "\x1b[{}:{}:{};{};{}u".format(key, *fields)
    for press in filter(None, map(get_original_key_press, parse(data, for_agent=True))):
        assert encode_key(press, TerminalInputModes())
