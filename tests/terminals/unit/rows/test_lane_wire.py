"""The lane's encoding: what goes in comes out, and what is no message is refused."""

import json

import pytest
from hypothesis import given, strategies as st

from sot_tui.engine.terminals.capsule import capsule_protocol
from sot_tui.engine.terminals.capsule.capsule_protocol import MalformedCapsuleMessage
from sot_tui.engine.terminals.terminal_values import KeyPress, MouseInput
from sot_tui.wake.cells import Cell
from sot_tui.wake.terminal import TerminalEmulator
from tests.support.examples import given_few_or_many

pytestmark = pytest.mark.bytes

BOOLS = [st.booleans()] * 3
COLOURS = st.sampled_from(["default", "red", "brightcyan", "0f1a2b"])
CELLS = st.builds(
    Cell,
    st.sampled_from(["", " ", "a", "漢", "e\u0301", "👩‍💻", '"', "\\", "\u2028", "❤️"]) | st.characters(codec="utf-8"),
    COLOURS,
    COLOURS,
    st.booleans(),
    st.booleans(),
    st.booleans(),
    st.integers(0, 5),
    COLOURS,
    st.booleans(),
    st.booleans(),
    st.booleans(),
    st.booleans(),
    st.booleans(),
)


def _through(rows: list[tuple[int, tuple[Cell, ...]]], columns: int) -> dict[int, tuple[Cell, ...]]:
    """Return rows as they come out of the lines they went into."""
    found = {}
    for part in capsule_protocol.encode_rows(rows):
        line = capsule_protocol.encode_line({"id": 1, **part})
        assert len(line) <= capsule_protocol.LINE_LIMIT
        assert line.count(b"\n") == 1
        found.update(capsule_protocol.decode_rows(capsule_protocol.decode_line(line[:-1]), columns))
    return found


@given_few_or_many(
    st.integers(1, 12).flatmap(lambda n: st.lists(st.lists(CELLS, min_size=n, max_size=n), max_size=6)),
    few=30,
    many=500,
)
@pytest.mark.slow
def test_rows_survive_a_round_trip(cells: list[list[Cell]]) -> None:
    rows = [(place, tuple(row)) for place, row in enumerate(cells)]
    assert _through(rows, len(cells[0]) if cells else 1) == dict(rows)


def test_drawn_screen_survives_a_round_trip_cell_for_cell() -> None:
    terminal = TerminalEmulator(40, 6)
    terminal.feed("plain \x1b[2mdim\x1b[0m \x1b[4:3;58:2::255:0:0mcurly\x1b[0m 漢字 ❤️ e\u0301\r\n".encode() * 5, 0)
    rows = terminal.snapshot(0).rows
    assert any(cell.dim for row in rows for cell in row)
    assert any(not cell.data for row in rows for cell in row)
    assert _through(list(enumerate(rows)), 40) == dict(enumerate(rows))


@pytest.mark.guard
@pytest.mark.parametrize(
    "changes",
    [
        {"rows": {str(number): [[0, "x"]] for number in range(501)}},
        {"rows": {"0": [[0, [1]]]}},
        {"looks": [[1, "", 0, "", 0]]},
        {"links": {"0": 1}},
    ],
)
def test_oversized_or_mistyped_screen_is_malformed(changes):
    message = {"looks": [["", "", 0, "", 0]], "rows": {"0": [[0, "x"]]}}
    assert capsule_protocol.decode_rows(message, 1)
    with pytest.raises(capsule_protocol.MalformedCapsuleMessage):
        capsule_protocol.decode_rows(message | changes, 1)


def test_wrap_flags_survive_a_round_trip_and_absent_means_none() -> None:
    said = capsule_protocol.encode_line_wraps(enumerate((0, 40, 39, 0)))
    assert capsule_protocol.decode_line(capsule_protocol.encode_line(said)[:-1]) == {"wrapped": {"1": 40, "2": 39}}
    assert capsule_protocol.decode_line_wraps(said, range(4), 40) == (0, 40, 39, 0)
    assert capsule_protocol.encode_line_wraps(enumerate((0, 0))) == {}
    assert capsule_protocol.decode_line_wraps({}, range(2), 40) == (0, 0)


@pytest.mark.parametrize("said", [[1], "1", {"1": 41}, {"1": -1}, {"1": True}, {"1": "4"}])
def test_invalid_wrap_flags_are_malformed(said: object) -> None:
    with pytest.raises(capsule_protocol.MalformedCapsuleMessage):
        capsule_protocol.decode_line_wraps({"wrapped": said}, range(4), 40)


@pytest.mark.slow
def test_no_line_is_too_long_even_if_every_cell_has_a_different_style() -> None:
    colours = [f"{number:06x}" for number in range(20_000)]
    wide = "👩‍💻" * 10
    rows = [
        (line, tuple(Cell(wide, fg=colours[line * 500 + column], bold=True) for column in range(500)))
        for line in range(40)
    ]
    assert len(list(capsule_protocol.encode_rows(rows))) > 10
    assert _through(rows, 500) == dict(rows)


@pytest.mark.parametrize(
    "line",
    [
        b"",
        b"[]",
        b"{",
        b'{"id":1,"id":2}',
        b'{"id":NaN}',
        b"\xff",
        b"[" * 2000,
        b'{"a":"\\ud800"}',
    ],
)
def test_line_that_is_not_a_message_is_malformed(line: bytes) -> None:
    with pytest.raises(MalformedCapsuleMessage):
        capsule_protocol.decode_line(line)


@pytest.mark.parametrize(
    "part",
    [
        {},
        {"looks": [], "rows": {"0": [[0, "ab"]]}},
        {"looks": [["d", "d", 0, "d", 0]], "rows": {"0": [[0, "abc"]]}},
        {"looks": [["d", "d", 0, "d", 0]], "rows": {"0": [[0, 3]]}},
        {"looks": [["d", "d", 0, "d", 0]], "rows": {"0": [[0, -1]]}},
        {"looks": [["d", "d", 0, "d", 0]], "rows": {"0": [[0, 10**12]]}},
        {"looks": [["d", "d", 0, "d", 0]], "rows": {"x": [[0, 2]]}},
        {"looks": [["d", "d", 0, "d", 0]], "rows": {"0": [[0, [1, 2]]]}},
        {"looks": [["d", 1, 0, "d", 0]], "rows": {}},
        {"looks": [["d", "d", "0", "d", 0]], "rows": {}},
        {"looks": 1, "rows": {}},
        {"looks": [], "rows": []},
    ],
)
def test_invalid_part_is_malformed(part: dict[str, object]) -> None:
    with pytest.raises(MalformedCapsuleMessage):
        capsule_protocol.decode_rows(part, 2)


@given(st.text(), st.booleans(), st.booleans(), st.booleans())
def test_key_survives_a_round_trip(name: str, ctrl: bool, alt: bool, shift: bool) -> None:
    key = KeyPress(name, ctrl, alt, shift)
    line = capsule_protocol.encode_line({"id": 1, "keys": [capsule_protocol.encode_key(key)]})
    back = capsule_protocol.decode_keys(capsule_protocol.decode_line(line[:-1]))[0]
    assert back == key.replace(name=name.encode("utf-8", "replace").decode())


def test_mouse_event_survives_a_round_trip() -> None:
    mouse = MouseInput("move", 999, 499, "none", ctrl=True, shift=True)
    assert (
        capsule_protocol.decode_mouse(json.loads(capsule_protocol.encode_line(capsule_protocol.encode_mouse(mouse))))
        == mouse
    )


@pytest.mark.parametrize(
    "message",
    [
        {"keys": "a"},
        {"keys": ["a"]},
        {"keys": [["a"]]},
        {"keys": [["a", "x"]]},
        {"keys": [["a", 1]]},
        {"keys": [[1, ""]]},
        {"keys": [["a", ""]] * (capsule_protocol.KEYS_LIMIT + 1)},
    ],
)
def test_invalid_keys_are_malformed(message: dict[str, object]) -> None:
    with pytest.raises(MalformedCapsuleMessage):
        capsule_protocol.decode_keys(message)


@pytest.mark.parametrize(
    "change", [{"what": "lick"}, {"button": "fourth"}, {"column": -1}, {"line": 500}, {"with": "z"}, {"column": True}]
)
def test_invalid_mouse_event_is_malformed(change: dict[str, object]) -> None:
    with pytest.raises(MalformedCapsuleMessage):
        capsule_protocol.decode_mouse({**capsule_protocol.encode_mouse(MouseInput("press", 0, 0)), **change})
