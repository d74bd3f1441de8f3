"""What is typed on a screen that was seen is typed on that screen, or not at all."""

import base64
import sys
import time
from typing import Any

import pytest

from tests.support.polling import until
from tests.terminals.capsule.process import CapsuleConnection, CapsuleRow

pytestmark = pytest.mark.e2e

ECHO = """\
import os, sys, tty
tty.setraw(0)
os.write(1, b'up')
while data := os.read(0, 65536):
    os.write(1, b'<' + data.replace(b'\\x1b', b'E') + b'>')
"""


def _up(row: CapsuleRow) -> CapsuleConnection:
    script = row.root / "echo.py"
    script.write_text(ECHO)
    wire = row.start_and_connect(sys.executable, "-I", "-S", str(script))
    wire.wait_for_text("up")
    return wire


def _type_on(wire: CapsuleConnection, text: str, seen: dict[str, Any]) -> dict[str, Any]:
    data = base64.b64encode(text.encode()).decode()
    return wire.ask("type", data_b64=data, revision=seen["revision"], inputs=seen["inputs"])


@pytest.mark.guard
def test_text_is_typed_on_an_unchanged_screen_and_does_not_count_as_the_users(row: CapsuleRow) -> None:
    wire = _up(row)
    seen = wire.ask("snapshot", since=-1)
    assert seen["person_s"] is None
    assert _type_on(wire, "line", seen)["accepted"] is True
    wire.wait_for_text("<line>")
    after = wire.ask("snapshot", since=-1)
    assert (after["inputs"], after["person_s"]) == (seen["inputs"], None)


@pytest.mark.guard
def test_nothing_is_typed_if_the_screen_has_changed(row: CapsuleRow) -> None:
    wire = _up(row)
    seen = wire.ask("snapshot", since=-1)
    assert _type_on(wire, "first", seen)["accepted"] is True
    wire.wait_for_text("<first>")
    assert _type_on(wire, "second", seen)["code"] == "moved"
    assert "second" not in wire.text()


@pytest.mark.parametrize(
    "typed",
    [
        {"op": "type", "data_b64": base64.b64encode(b"x").decode()},
        {"op": "keys", "keys": [["x", ""]]},
        {"op": "paste", "text": "x"},
        {"op": "paste", "text": "x", "part": "first"},
    ],
)
def test_nothing_is_typed_if_the_user_has_typed_since_the_snapshot(row: CapsuleRow, typed: dict[str, Any]) -> None:
    """A key that the agent has not drawn yet changes no screen, so it is the count of inputs that tells."""
    wire = _up(row)
    seen = wire.ask("snapshot", since=-1)
    assert wire.ask(**typed)["accepted"] is True
    revision = until(lambda: "x" in wire.text() and wire.ask("snapshot", since=-1), "the key is drawn")["revision"]
    assert _type_on(wire, "line", {**seen, "revision": revision})["code"] == "moved"
    after = wire.ask("snapshot", since=-1)
    assert after["inputs"] == seen["inputs"] + 1
    assert after["person_s"] >= 0
    assert "line" not in wire.text()


@pytest.mark.guard
@pytest.mark.parametrize(
    "change", [{"op": "paste", "text": "x"}, {"op": "resize", "cols": 61, "lines": 17}], ids=["output", "resize"]
)
def test_quiet_time_begins_again_with_whatever_changes_the_screen(row: CapsuleRow, change: dict[str, Any]) -> None:
    wire = _up(row)
    seen = until(lambda: (snapshot := wire.ask("snapshot", since=-1))["quiet_s"] > 0.2 and snapshot, "it is quiet")
    changed_at = time.monotonic()
    wire.ask(**change)
    until(lambda: wire.ask("snapshot", since=-1)["revision"] != seen["revision"], "the screen changes")
    assert wire.ask("snapshot", since=-1)["quiet_s"] <= time.monotonic() - changed_at


def test_terminal_has_focus_until_its_last_window_leaves_it_or_closes(row: CapsuleRow) -> None:
    wire = _up(row)
    other = row.connect()
    assert wire.ask("snapshot", since=-1)["has_focus"] is False
    for window in (wire, other):
        window.ask("focus", has_focus=True)
    wire.ask("focus", has_focus=False)
    assert wire.ask("snapshot", since=-1)["has_focus"] is True
    other.close()
    until(lambda: not wire.ask("snapshot", since=-1)["has_focus"], "the focus is gone")
