"""Every recording through the wake: prompt and dialog as the index says, typed only where a prompt is free and at rest.

New files are picked up by themselves (docs/internals/agent-integration.md). Each recording is looked at after every
event and just before the next one, so that a moment between two events is judged too.
"""

import json
from functools import lru_cache
from pathlib import Path
from typing import Any

import pytest

from sot_tui.cli import dispatch
from sot_tui.cli.commands.recordings import screen
from sot_tui.wake.policy import WakeAction
from sot_tui.wake.prompt import InputBoxAvailability
from sot_tui.wake.replay import RecordingPlayer, ReplaySnapshot

FOLDER = Path(__file__).parents[3] / "data" / "recordings"
INDEX: list[dict[str, Any]] = json.loads((FOLDER / "index.json").read_text(encoding="utf-8"))["recordings"]
JUST_BEFORE = 1e-4
"""Seconds before the next event."""

each = pytest.mark.parametrize("entry", INDEX, ids=lambda entry: str(entry["file"]).removesuffix(".cast"))


@lru_cache(maxsize=1)
def _looks(file: str) -> tuple[tuple[bool, ReplaySnapshot], ...]:
    """Return every look at a recording, and whether an event stood at that moment."""
    columns, lines, events = screen.read_recording(str(FOLDER / file))
    replay = RecordingPlayer(columns, lines)
    found = []
    for event, following in zip(events, [*events[1:], events[-1]], strict=True):
        replay.feed_event(event)
        found.append((True, replay.snapshot_at(event[0])))
        if following[0] - JUST_BEFORE > event[0]:
            found.append((False, replay.snapshot_at(following[0] - JUST_BEFORE)))
    return tuple(found)


def _last_before(entry: dict[str, Any], at: float) -> float:
    """Return when the last key, the last end of work, or the last dialog before a moment was."""
    _, _, events = screen.read_recording(str(FOLDER / entry["file"]))
    keys = [moment for moment, kind, _ in events if kind == "i" and moment < at]
    ends = [end for _, end in entry["working"] if end < at]
    dialogs = [look.at for _, look in _looks(entry["file"]) if look.waiting and look.at < at]
    return float(max([0.0, *keys, *ends, *dialogs]))


def _hold(moment: ReplaySnapshot, verdict: str) -> None:
    kind = verdict.partition(":")[2]
    assert (moment.waiting.kind.value if moment.waiting else "") == kind
    if verdict != "working":  # one frame inside a turn may well look free
        expected = {"free": InputBoxAvailability.FREE, "holds-wake-line": InputBoxAvailability.HOLDS}.get(
            verdict, InputBoxAvailability.REFUSED
        )
        assert moment.prompt.verdict is expected, moment.prompt.reason


def test_index_and_recording_files_match_each_other() -> None:
    assert {path.name for path in FOLDER.glob("*.cast")} == {entry["file"] for entry in INDEX}


@each
@pytest.mark.slow
def test_prompt_dialog_and_wake_of_a_replayed_recording_match_the_index(entry: dict[str, Any]) -> None:
    """WAK-02, WAK-03: only a free prompt is typed at, and ongoing output keeps the wake from typing."""
    _ends_as_the_index_says(entry)
    _never_acts_in_a_turn(entry)
    _types_only_where_it_ends_free(entry)
    if entry["agent"] == "claude":
        _types_where_it_ends_free_and_still(entry)
    _acts_at_no_dialog_or_refused_prompt(entry)
    _sees_only_the_dialogs_it_has(entry)


def _ends_as_the_index_says(entry: dict[str, Any]) -> None:
    *_, (_, end) = _looks(entry["file"])
    _hold(end, entry["verdict"])


@each
@pytest.mark.slow
def test_prompt_and_dialog_at_a_checkpoint_match_the_index(entry: dict[str, Any]) -> None:
    columns, lines, events = screen.read_recording(str(FOLDER / entry["file"]))
    for point in entry.get("checkpoints", []):
        _hold(screen.replay_recording_until(columns, lines, events, point["at"]), point["verdict"])


def _never_acts_in_a_turn(entry: dict[str, Any]) -> None:
    acted = [look.at for _, look in _looks(entry["file"]) if look.decision.action is not WakeAction.NO]
    assert not [at for at in acted for begin, end in entry["working"] if begin <= at <= end]


def _types_only_where_it_ends_free(entry: dict[str, Any]) -> None:
    """A key ends a stretch: what was free before the person typed is judged at that key, and refused for it."""
    typed = [
        look.at for at_event, look in _looks(entry["file"]) if at_event and look.decision.action is WakeAction.TYPE
    ]
    if entry["verdict"] != "free" or entry["agent"] != "claude":
        assert not typed
    elif typed:
        assert typed[0] >= _last_before(entry, typed[0]) + 1.5
        assert typed[0] >= _last_before(entry, entry["seconds"])


def _types_where_it_ends_free_and_still(entry: dict[str, Any]) -> None:
    *_, (_, end) = _looks(entry["file"])
    is_free = entry["verdict"] == "free" and entry["still_at_end"] >= 1.5
    assert (end.decision.action is WakeAction.TYPE) == is_free, end.decision.reason
    assert (end.decision.action is WakeAction.ENTER) == (entry["verdict"] == "holds-wake-line")


def _acts_at_no_dialog_or_refused_prompt(entry: dict[str, Any]) -> None:
    for _, look in _looks(entry["file"]):
        if look.decision.action is not WakeAction.NO:
            assert look.waiting is None
            assert look.prompt.verdict is not InputBoxAvailability.REFUSED


def _sees_only_the_dialogs_it_has(entry: dict[str, Any]) -> None:
    seen = {look.waiting.kind.value for _, look in _looks(entry["file"]) if look.waiting}
    told = [entry["verdict"], *(point["verdict"] for point in entry.get("checkpoints", []))]
    assert seen <= {verdict.partition(":")[2] for verdict in told} | _ANSWERED_BEFORE_THE_END.get(entry["file"], set())


_ANSWERED_BEFORE_THE_END: dict[str, set[str]] = {"claude-2.1.358-permission-auto-mode-off-120x40.cast": {"auto-mode"}}
"""Dialogs that a recording shows and its index does not tell of."""


def test_screen_with_every_prints_one_line_for_each_event_and_one_for_the_end(
    capsys: pytest.CaptureFixture[str],
) -> None:
    path = FOLDER / "claude-2.1.332-free-after-turn-80x24.cast"
    assert dispatch.main(["screen", str(path), "--every"]) == 0
    told = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    events = path.read_text(encoding="utf-8").splitlines()[1:]
    assert len(told) == len(events) + 1
    assert (told[-1]["prompt"], told[-1]["wake"], told[-1]["dialog"]) == ("free", "type", None)
    assert told[-1].keys() >= {"prompt", "reason", "dialog", "wake", "at", "cursor", "lines", "dim", "alternate_screen"}


def test_screen_stops_the_clock_at_the_requested_moment(capsys: pytest.CaptureFixture[str]) -> None:
    path = FOLDER / "claude-2.1.332-status-all-in-one-120x40.cast"
    assert dispatch.main(["screen", str(path), "--json", "--at", "21.86"]) == 0
    told = json.loads(capsys.readouterr().out)
    assert (told["at"], told["dialog"], told["dialog_line"], told["wake"]) == (
        21.86,
        "permission",
        "Bash command",
        "no",
    )


@pytest.mark.parametrize(
    ("words", "code"),
    [([], 2), (["a", "b"], 2), (["--at"], 2), (["x.cast", "--at", "1", "--every"], 2), (["/nowhere.cast"], 1)],
)
def test_screen_prints_a_sentence_and_no_traceback_if_misused_or_without_a_recording(
    words: list[str], code: int, capsys: pytest.CaptureFixture[str]
) -> None:
    assert dispatch.main(["screen", *words]) == code
    assert "Traceback" not in capsys.readouterr().err


def test_screen_says_that_a_file_is_not_a_recording(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "x.cast"
    path.write_text('{"width": 80, "height": 24}\n{"no": "event"}\n')
    assert dispatch.main(["screen", str(path)]) == 1
    assert "is no recording" in capfd.readouterr().err
