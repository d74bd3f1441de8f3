"""A record keeps its released form in JSON, whatever its fields are called in Python."""

import json

import pytest

from sot_tui.base.json_values import JsonDecodingError, decode_value, encode_command, encode_value
from sot_tui.engine.client import CommandOutcome, GetResumeCommand, ResumeCommandLine
from sot_tui.fleet.reading.fleet_deltas import apply_fleet_delta, compute_fleet_delta
from sot_tui.fleet.values.attention import Absence
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.git.checks.results import WorkCheck


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (CommandOutcome(succeeded=True, message="sent"), '{"good": true, "sentence": "sent"}'),
        (ResumeCommandLine(text="", error="gone"), '{"text": "", "fault": "gone", "obstacle": ""}'),
        (Absence(since=5.0, until=None), '{"since": 5.0, "until": 0.0}'),
    ],
    ids=["own keys", "inherited key", "absent time"],
)
def test_record_is_written_and_read_in_its_released_form(value, text):
    assert json.dumps(encode_value(value)) == text
    assert decode_value(type(value), json.loads(text)) == value


def test_command_is_sent_with_its_released_keys():
    assert encode_command(GetResumeCommand("r", caller_pid=7)) == {"asker": 7, "row": "r"}


@pytest.mark.parametrize(
    ("kind", "data", "error"),
    [
        (CommandOutcome, {"succeeded": True}, "unknown field 'succeeded'"),
        (CommandOutcome, {}, "missing field 'good'"),
        (WorkCheck, {"at": None}, "at: None is no float"),
    ],
)
def test_python_form_is_refused_and_the_error_names_the_key(kind, data, error):
    with pytest.raises(JsonDecodingError, match=f"^{error}$"):
        decode_value(kind, data)


def test_delta_and_its_patches_have_the_released_form():
    before = Fleet(checks={"a": WorkCheck(turn_ended_at=5.0)})
    after = Fleet(role=EngineRole.VIEWER, checks={"a": WorkCheck()})
    delta = compute_fleet_delta(before, after, by_field=True)
    assert delta == {"stance": "viewer", "checks": {"patch": {"a": {"finished_at": 0.0}}}}
    assert apply_fleet_delta(before, delta) == after
