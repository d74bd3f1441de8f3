"""A record keeps its released form in JSON, whatever its fields are called in Python."""

import json
import re
from typing import NamedTuple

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
        (CommandOutcome, {"good": True, "succeeded": True}, "unknown field 'succeeded'"),
        (CommandOutcome, {}, "Object missing required field `good`"),
        (WorkCheck, {"at": "5"}, "Expected `float | null`, got `str` - at `$.at`"),
    ],
)
def test_python_form_is_refused_and_the_error_names_the_key(kind, data, error):
    with pytest.raises(JsonDecodingError, match=f"^{re.escape(error)}$"):
        decode_value(kind, data)


def test_delta_and_its_patches_have_the_released_form():
    before = Fleet(checks={"a": WorkCheck(turn_ended_at=5.0)})
    after = Fleet(role=EngineRole.VIEWER, checks={"a": WorkCheck()})
    delta = compute_fleet_delta(before, after, by_field=True)
    assert delta == {"stance": "viewer", "checks": {"patch": {"a": {"finished_at": 0.0}}}}
    assert apply_fleet_delta(before, delta) == after


def test_path_that_is_not_utf8_survives():
    outcomes = {"/caf\udce9": CommandOutcome(succeeded=False, message="/caf\udce9 is gone")}
    assert decode_value(dict[str, CommandOutcome], json.loads(json.dumps(encode_value(outcomes)))) == outcomes


@pytest.mark.parametrize(
    ("kind", "data"),
    [
        (float, 1 << 60),
        (dict[str, tuple[Absence, ...]], {"a": [{"since": -(1 << 60)}]}),
        (CommandOutcome, {"good": True, "\udce9": 1}),
        (EngineRole, "\udce9"),
    ],
    ids=["huge time", "huge time in a record", "key that is not UTF-8", "member that is not UTF-8"],
)
def test_hostile_data_is_a_decoding_error_even_if_lenient(kind, data):
    with pytest.raises(JsonDecodingError):
        decode_value(kind, data, lenient=True)


def test_named_tuple_is_not_written_as_a_list():
    class Point(NamedTuple):
        x: int

    with pytest.raises(TypeError, match="Point must be a Record"):
        encode_value({"points": [Point(1)]})
