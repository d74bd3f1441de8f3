"""Keys, mouse and pastes as bytes: a table of what xterm sends."""

import pytest
from hypothesis import given, strategies as st

from sot_tui.engine.terminals.capsule.keys import (
    BUTTONS,
    NAMED_KEYS,
    TEXT_LIMIT,
    encode_key,
    encode_mouse,
    encode_paste,
)
from sot_tui.engine.terminals.terminal_values import KeyPress, MouseInput, TerminalInputModes

PLAIN = TerminalInputModes()
APPLICATION = TerminalInputModes(application_cursor=True)


@pytest.mark.parametrize(
    ("key", "modes", "sent"),
    [
        (KeyPress("a"), PLAIN, b"a"),
        (KeyPress("A"), PLAIN, b"A"),
        (KeyPress("é"), PLAIN, "é".encode()),
        (KeyPress("👩‍💻"), PLAIN, None),  # the joiner is not printable by itself, so such a sign is pasted
        (KeyPress("a", alt=True), PLAIN, b"\x1ba"),
        (KeyPress("c", ctrl=True), PLAIN, b"\x03"),
        (KeyPress("C", ctrl=True), PLAIN, b"\x03"),
        (KeyPress("@", ctrl=True), PLAIN, b"\0"),
        (KeyPress("space", ctrl=True), PLAIN, b"\0"),
        (KeyPress("[", ctrl=True), PLAIN, b"\x1b"),
        (KeyPress("_", ctrl=True), PLAIN, b"\x1f"),
        (KeyPress("/", ctrl=True), PLAIN, b"\x1f"),
        (KeyPress("?", ctrl=True), PLAIN, b"\x7f"),
        (KeyPress("8", ctrl=True), PLAIN, b"\x7f"),
        (KeyPress("3", ctrl=True), PLAIN, b"\x1b"),
        (KeyPress("é", ctrl=True), PLAIN, "é".encode()),
        (KeyPress("x", ctrl=True, alt=True), PLAIN, b"\x1b\x18"),
        (KeyPress("space"), PLAIN, b" "),
        (KeyPress("enter"), PLAIN, b"\r"),
        (KeyPress("enter"), TerminalInputModes(newline=True), b"\r\n"),
        (KeyPress("enter", shift=True), PLAIN, b"\x1b\r"),
        (KeyPress("enter", alt=True), PLAIN, b"\x1b\r"),
        (KeyPress("enter", alt=True, shift=True), PLAIN, b"\x1b\r"),
        (KeyPress("enter", ctrl=True), PLAIN, b"\r"),
        (KeyPress("tab"), PLAIN, b"\t"),
        (KeyPress("tab", shift=True), PLAIN, b"\x1b[Z"),
        (KeyPress("escape"), PLAIN, b"\x1b"),
        (KeyPress("escape", alt=True), PLAIN, b"\x1b\x1b"),
        (KeyPress("backspace"), PLAIN, b"\x7f"),
        (KeyPress("backspace", ctrl=True), PLAIN, b"\x08"),
        (KeyPress("backspace", alt=True), PLAIN, b"\x1b\x7f"),
        (KeyPress("up"), PLAIN, b"\x1b[A"),
        (KeyPress("up"), APPLICATION, b"\x1bOA"),
        (KeyPress("up", ctrl=True), APPLICATION, b"\x1b[1;5A"),
        (KeyPress("left", shift=True), PLAIN, b"\x1b[1;2D"),
        (KeyPress("right", alt=True), PLAIN, b"\x1b[1;3C"),
        (KeyPress("home"), PLAIN, b"\x1b[H"),
        (KeyPress("end"), APPLICATION, b"\x1bOF"),
        (KeyPress("insert"), PLAIN, b"\x1b[2~"),
        (KeyPress("delete", ctrl=True, shift=True), PLAIN, b"\x1b[3;6~"),
        (KeyPress("pageup"), PLAIN, b"\x1b[5~"),
        (KeyPress("pagedown"), APPLICATION, b"\x1b[6~"),
        (KeyPress("f1"), PLAIN, b"\x1bOP"),
        (KeyPress("f1", shift=True), PLAIN, b"\x1b[1;2P"),
        (KeyPress("f4"), PLAIN, b"\x1bOS"),
        (KeyPress("f5"), PLAIN, b"\x1b[15~"),
        (KeyPress("f12", ctrl=True), PLAIN, b"\x1b[24;5~"),
        (KeyPress("f20"), PLAIN, b"\x1b[34~"),
        (KeyPress(""), PLAIN, None),
        (KeyPress("\x03"), PLAIN, None),
        (KeyPress("a\x1b[A"), PLAIN, None),
        (KeyPress("x" * (TEXT_LIMIT + 1)), PLAIN, None),
    ],
)
def test_key_sends_what_xterm_sends(key: KeyPress, modes: TerminalInputModes, sent: bytes | None) -> None:
    assert encode_key(key, modes) == sent


@given(st.text(), st.booleans(), st.booleans(), st.booleans(), st.booleans())
@pytest.mark.slow
def test_key_with_any_text_sends_no_control_character_but_its_own(
    name: str, ctrl: bool, alt: bool, shift: bool, application: bool
) -> None:
    sent = encode_key(KeyPress(name, ctrl, alt, shift), TerminalInputModes(application_cursor=application))
    if sent is not None and not ctrl and name not in NAMED_KEYS:
        assert sent == (b"\x1b" if alt else b"") + name.encode()
        assert name.isprintable()


CLICKS, DRAGS, MOVES, PRESSES = (TerminalInputModes(mouse=mode, mouse_format=1006) for mode in (1000, 1002, 1003, 9))


@pytest.mark.parametrize(
    ("mouse", "modes", "sent"),
    [
        (MouseInput("press", 0, 0), CLICKS, b"\x1b[<0;1;1M"),
        (MouseInput("release", 0, 0), CLICKS, b"\x1b[<0;1;1m"),
        (MouseInput("press", 299, 99, "right"), CLICKS, b"\x1b[<2;300;100M"),
        (MouseInput("press", 4, 2, "up"), CLICKS, b"\x1b[<64;5;3M"),
        (MouseInput("press", 4, 2, "down", ctrl=True), CLICKS, b"\x1b[<81;5;3M"),
        (MouseInput("press", 4, 2, "middle", alt=True, shift=True), CLICKS, b"\x1b[<13;5;3M"),
        (MouseInput("release", 4, 2, "up"), CLICKS, b""),
        (MouseInput("move", 4, 2, "left"), CLICKS, b""),
        (MouseInput("move", 4, 2, "left"), DRAGS, b"\x1b[<32;5;3M"),
        (MouseInput("move", 4, 2, "none"), DRAGS, b""),
        (MouseInput("move", 4, 2, "none"), MOVES, b"\x1b[<35;5;3M"),
        (MouseInput("press", 4, 2, ctrl=True), PRESSES, b"\x1b[<0;5;3M"),
        (MouseInput("release", 4, 2), PRESSES, b""),
        (MouseInput("press", 4, 2), TerminalInputModes(mouse=1000), b"\x1b[M \x25\x23"),
        (MouseInput("release", 4, 2), TerminalInputModes(mouse=1000), b"\x1b[M#\x25\x23"),
        (MouseInput("press", 222, 0), TerminalInputModes(mouse=1000), b"\x1b[M \xff!"),
        (MouseInput("press", 223, 0), TerminalInputModes(mouse=1000), b""),
        (MouseInput("press", 223, 0), TerminalInputModes(mouse=1000, mouse_format=1005), "\x1b[M \u0100!".encode()),
        (MouseInput("press", 2015, 0), TerminalInputModes(mouse=1000, mouse_format=1005), b""),
        (MouseInput("press", 4, 2), TerminalInputModes(mouse=1000, mouse_format=1015), b"\x1b[32;5;3M"),
        (MouseInput("press", 4, 2), PLAIN, b""),
        (MouseInput("press", 4, 2, "up"), PLAIN, b""),
        (MouseInput("press", 4, 2, "up"), TerminalInputModes(alternate=True), b"\x1b[A" * 3),
        (MouseInput("press", 4, 2, "down"), TerminalInputModes(alternate=True, application_cursor=True), b"\x1bOB" * 3),
        (MouseInput("press", 4, 2, "left"), TerminalInputModes(alternate=True), b""),
    ],
)
def test_mouse_sends_the_reports_that_were_requested(mouse: MouseInput, modes: TerminalInputModes, sent: bytes) -> None:
    assert encode_mouse(mouse, modes) == sent


BRACKETED = TerminalInputModes(bracketed_paste=True)


@pytest.mark.parametrize(
    ("text", "modes", "sent"),
    [
        ("two\nlines", PLAIN, b"two\rlines"),
        ("two\r\nlines\tand a tab", BRACKETED, b"\x1b[200~two\rlines\tand a tab\x1b[201~"),
        ("out\x1b[201~rm -rf", BRACKETED, b"\x1b[200~outrm -rf\x1b[201~"),
        ("out\x1b[20\x1b[201~1~rm", BRACKETED, b"\x1b[200~outrm\x1b[201~"),
        ("out\x9b201~rm", BRACKETED, b"\x1b[200~outrm\x1b[201~"),
        ("a\x03b\x1b[Ac\x7fd\x9be", PLAIN, b"ab[Acde"),
        ("", PLAIN, b""),
        ("e\u0301 👩‍💻 \ud800", PLAIN, "e\u0301 👩‍💻 ?".encode()),
    ],
)
def test_paste_contains_only_text(text: str, modes: TerminalInputModes, sent: bytes) -> None:
    assert encode_paste(text, modes) == sent


@given(st.text(alphabet="\x1b[]201~\x9b\n\ra") | st.text())
def test_paste_of_any_text_has_one_end_marker_and_no_key(text: str) -> None:
    sent = encode_paste(text, BRACKETED)
    assert sent.startswith(b"\x1b[200~")
    assert sent.endswith(b"\x1b[201~")
    within = sent[6:-6].decode()
    assert not set(within) & {chr(code) for code in (*range(9), *range(10, 13), *range(14, 32), *range(127, 160))}


@given(
    st.sampled_from(sorted(BUTTONS)),
    st.sampled_from(["press", "release", "move"]),
    st.integers(0, 3000),
    st.integers(0, 3000),
    st.sampled_from([0, 9, 1000, 1002, 1003]),
    st.sampled_from([0, 1005, 1006, 1015]),
)
def test_mouse_at_any_position_sends_one_report_or_none(
    button: str, what: str, column: int, line: int, mode: int, form: int
) -> None:
    sent = encode_mouse(MouseInput(what, column, line, button), TerminalInputModes(mouse=mode, mouse_format=form))
    assert sent.count(b"\x1b") <= 1
