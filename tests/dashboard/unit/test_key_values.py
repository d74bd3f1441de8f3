"""A person's keys as values: what a terminal sends for a key comes to a row's agent as that key."""

import pytest
from hypothesis import given, strategies as st
from textual import events
from textual.message import Message

from sot_tui.engine.client import KeyPress
from sot_tui.engine.terminals.capsule import keys
from sot_tui.engine.terminals.terminal_values import TerminalInputModes
from sot_tui.screens.internals.key_parser import KeyParser, reinterpret_cursor_report_as_f3_key
from sot_tui.screens.terminals import key_values

_MODIFIED = frozenset({*keys._LETTERED, *keys._FUNCTION})
KEYS = st.one_of(
    st.builds(
        KeyPress, st.sampled_from(sorted(keys.NAMED_KEYS)), ctrl=st.booleans(), alt=st.booleans(), shift=st.booleans()
    ),
    st.builds(KeyPress, st.characters(codec="utf-8").filter(str.isprintable), alt=st.booleans()),
    st.builds(KeyPress, st.sampled_from("abcdefghijklmnopqrstuvwxyz\\]^_"), ctrl=st.just(True), alt=st.booleans()),
)


def parsed(data: str) -> list[Message]:
    """Return what the terminal's bytes come to while keys are meant for a row, and nothing follows."""
    parser = KeyParser()
    parser.exact = True
    found = [*parser.feed(data)]
    if parser._timeout_time is not None:
        parser._timeout_time = 0.0
    return [reinterpret_cursor_report_as_f3_key(message) for message in (*found, *parser.tick())]


def got(data: str) -> list[KeyPress | None]:
    """Return the keys of the terminal's bytes."""
    return [key_values.parse_key_name(one.key, one.character) for one in parsed(data) if isinstance(one, events.Key)]


@pytest.mark.parametrize("cursor", [pytest.param(False, marks=pytest.mark.stress), True])
@given(key=KEYS)
@pytest.mark.slow
def test_agent_gets_the_same_bytes_that_the_terminal_sent_for_a_key(cursor: bool, key: KeyPress) -> None:
    modes = TerminalInputModes(application_cursor=cursor)
    data = keys.encode_key(key, modes)
    assert data is not None
    if data in {b"\x1b[", b"\x1bO", b"\x1b\x1b", b"\x1b\x1b[Z"}:
        return  # the first two signs of other keys, and Esc before another key: told apart by time alone
    again = [keys.encode_key(one, modes) for one in got(data.decode()) if one is not None]
    assert b"".join(part for part in again if part is not None) == data


@pytest.mark.parametrize(
    ("data", "key"),
    [
        ("\x1b\r", KeyPress("enter", alt=True)),
        ("\x1bf", KeyPress("f", alt=True)),
        ("\x1b.", KeyPress(".", alt=True)),
        ("\x1b1", KeyPress("1", alt=True)),
        ("\x1bB", KeyPress("B", alt=True)),
        ("\x1b\x7f", KeyPress("backspace", alt=True)),
        ("\x1b[", KeyPress("[", alt=True)),
        ("\x1bO", KeyPress("O", alt=True)),
        ("\x1b[1;2R", KeyPress("f3", shift=True)),
        ("\x1b[25~", KeyPress("f13")),
        ("\x1b[29~", KeyPress("f16")),
        ("\x1b[13;2u", KeyPress("enter", shift=True)),
        ("\x1b[27;2;13~", KeyPress("enter", shift=True)),
        ("\x1b[27;5;97~", KeyPress("a", ctrl=True)),
        ("\x1b[97;4u", KeyPress("A", alt=True)),
        ("\x1b[27u", KeyPress("escape")),
        ("\x1b", KeyPress("escape")),
        ("\x08", KeyPress("backspace", ctrl=True)),
        ("\x00", KeyPress("@", ctrl=True)),
        ("\x1d", KeyPress("]", ctrl=True)),
        ("\x1b[93;5u", KeyPress("]", ctrl=True)),
        ("+", KeyPress("+")),
        ("\x1b+", KeyPress("+", alt=True)),
        ("é", KeyPress("é")),
        ("\x1bé", KeyPress("é", alt=True)),
        (" ", KeyPress("space")),
        ("\x1b[[C", KeyPress("f3")),
        ("\x1bOM", KeyPress("enter")),
        ("\x1bOp", KeyPress("0")),
    ],
)
def test_keys_that_other_programs_lose_are_recognized(data: str, key: KeyPress) -> None:
    assert got(data) == [key]


@pytest.mark.parametrize("data", ["\x1b[97;9u", "\x1b[1;9A", "\x1b[57362u"])
def test_key_that_cannot_be_passed_to_any_agent_gives_no_value(data: str) -> None:
    assert got(data) == [None]


@pytest.mark.guard
def test_unprintable_key_is_not_sent_to_an_agent():
    key_values.parse_key_name.cache_clear()
    assert (key_values.parse_key_sequence("\x9b"), key_values.parse_key_name("alt+\x9b", None)) == (None, None)


@pytest.mark.guard
def test_bare_key_is_not_sent_if_its_modifier_cannot_be():
    assert key_values.parse_key_name.__wrapped__("super+enter", None) is None


def test_cursor_position_report_is_not_mistaken_for_a_key() -> None:
    assert isinstance(parsed("\x1b[5;7R")[0], events.CursorPosition)
    assert isinstance(parsed("\x1b[1;40R")[0], events.CursorPosition)


@given(st.text(alphabet=st.sampled_from("\x1b[O0;1~uARZé+a \x01\x7f")))
def test_arbitrary_bytes_raise_no_exception(data: str) -> None:
    for key in got(data):
        if key is not None:
            assert keys.encode_key(key, TerminalInputModes()) is not None


@pytest.mark.parametrize("form", ["\x1b[27;{modifiers};{code}~", "\x1b[{code};{modifiers}u"], ids=["xterm", "csi-u"])
@pytest.mark.parametrize(
    ("code", "modifiers", "name", "key"),
    [
        (13, 2, "shift+enter", KeyPress("enter", shift=True)),
        (32, 2, "space", KeyPress("space")),
        (127, 2, "backspace", KeyPress("backspace")),
        (93, 5, "ctrl+right_square_bracket", KeyPress("]", ctrl=True)),
        (13, 9, "super+enter", None),
    ],
)
def test_extended_keys_mean_the_same_in_both_formats_of_tmux(form, code, modifiers, name, key):
    data = form.format(code=code, modifiers=modifiers)
    assert [event.key for event in KeyParser().feed(data) if isinstance(event, events.Key)] == [name]
    assert got(data) == [key]
