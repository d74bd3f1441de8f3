"""The composer, with real programs that compose, hang, lie and flood."""

import json
import os
from pathlib import Path
from threading import Thread

import pytest

from sot_tui.base.clock import SystemClock
from sot_tui.comm.home import get_current_comm_home
from sot_tui.notify import composer, composer as composers
from sot_tui.notify.composer import (
    GeneratedPushSummary,
    SummaryCommandConfig,
    SummaryCommandRunner,
    encode_summary_request,
    make_push_text_generator,
    parse_summary_response,
    read_summary_command_config,
)
from sot_tui.notify.decide import GeneratedPushText
from sot_tui.notify.labels import SessionLabelStore, is_valid_push_body, is_valid_session_label
from tests.notify.sample_events import PERMISSION_REQUEST, PI_TURN, STOP, write_summary_program
from tests.notify.stand_ins import home

__all__ = ["home"]

GOOD = b'{"version":1,"ok":true,"body":"Tests pass."}\n'


def composed(model: SummaryCommandConfig, limit: float = 30) -> GeneratedPushSummary:
    return SummaryCommandRunner(model, os.environ, SystemClock(), limit).compose(PI_TURN)


def test_configuration_uses_set_variables_and_rejects_empty_ones(tmp_path: Path) -> None:
    assert read_summary_command_config({}) == SummaryCommandConfig(
        "steward-pi-helper", "openai-codex", "gpt-5.6-luna", "low"
    )
    legacy = {"STEWARD_PI_HELPER": "x", "STEWARD_PI_MODEL": "y", "ANTHROPIC_SMALL_FAST_MODEL": "z"}
    assert read_summary_command_config(legacy) == read_summary_command_config({})
    said = {"HELPER_BIN": "/h", "MODEL_PROVIDER": "p", "MODEL_ID": "m", "MODEL_THINKING": "max"}
    assert read_summary_command_config(
        {f"STEWARD_{name}": value for name, value in said.items()}
    ) == SummaryCommandConfig("/h", "p", "m", "max")
    assert read_summary_command_config({"STEWARD_HELPER_BIN": "a\nb"}) is None
    for name in ("HELPER_BIN", "MODEL_PROVIDER", "MODEL_ID", "MODEL_THINKING"):
        assert read_summary_command_config({f"STEWARD_{name}": ""}) is None
    assert read_summary_command_config({"STEWARD_MODEL_THINKING": "most"}) is None
    assert read_summary_command_config({"STEWARD_MODEL_ID": "月" * 85 + "x"})
    assert read_summary_command_config({"STEWARD_MODEL_ID": "月" * 86}) is None
    words = make_push_text_generator(None, SessionLabelStore(get_current_comm_home(), str(tmp_path / "base")))
    assert words(PI_TURN) == GeneratedPushText(error="invalid configuration")
    assert words(PERMISSION_REQUEST) == GeneratedPushText()
    assert not (tmp_path / "base").exists()


def test_program_gets_the_exact_request_line_and_no_argument(tmp_path: Path) -> None:
    """NFA-07: the composer never gets a second try at a completion."""
    code = f"open({str(tmp_path / 'got')!r}, 'ab').write(sys.stdin.buffer.read() + repr(sys.argv[1:]).encode())\n"
    assert composed(
        write_summary_program(tmp_path, f"{code}sys.stdout.buffer.write({GOOD!r})")
    ) == GeneratedPushSummary("Tests pass.")
    assert (tmp_path / "got").read_bytes() == (
        b'{"version":1,"operation":"compose","model":{"provider":"p","id":"m","thinking":"low"},'
        b'"input":{"user":"user","assistant":"assistant"},"label":{"current":"","refresh":false}}\n[]'
    )


def test_request_for_a_label_includes_the_current_one(tmp_path: Path) -> None:
    code = f"open({str(tmp_path / 'got')!r}, 'ab').write(sys.stdin.buffer.read())\n"
    model = write_summary_program(tmp_path, f"{code}sys.stdout.buffer.write({GOOD!r})")
    got = SummaryCommandRunner(model, os.environ, SystemClock(), 30).compose(PI_TURN, "Fix the parser", refresh=True)
    assert got == GeneratedPushSummary("Tests pass.")
    assert (tmp_path / "got").read_bytes().endswith(b',"label":{"current":"Fix the parser","refresh":true}}\n')


def test_environment_of_the_program_has_no_push_secrets(tmp_path: Path) -> None:
    code = "import json\nwords = '-'.join(name for name in os.environ if name.startswith(('STEWARD', 'LISTEN')))\n"
    model = write_summary_program(tmp_path, code + "print(json.dumps({'version': 1, 'ok': True, 'body': words}))")
    secrets = {"STEWARD_NTFY_URL": "u", "STEWARD_NTFY_TOKEN_FILE": "t", "LISTEN_FDS": "1", "STEWARD_KEPT": "k"}
    writer = SummaryCommandRunner(model, {**os.environ, **secrets}, SystemClock(), 30)
    assert writer.compose(PI_TURN) == GeneratedPushSummary("STEWARD_KEPT")


def test_program_is_not_started_for_an_invalid_text(tmp_path: Path) -> None:
    assert encode_summary_request(SummaryCommandConfig("x", "p", "m", "low"), PI_TURN.replace(user="\ud800")) is None
    model = write_summary_program(tmp_path, f"open({str(tmp_path / 'ran')!r}, 'w')")
    got = SummaryCommandRunner(model, {}, SystemClock()).compose(PI_TURN.replace(user="\ud800"))
    assert got == GeneratedPushSummary(error="invalid compose request")
    assert SummaryCommandRunner(model, {}, SystemClock()).compose(PI_TURN, "L" * 121).error == "invalid compose request"
    assert encode_summary_request(model, PI_TURN, "月" * 40)
    assert not (tmp_path / "ran").exists()


def said(**changed: object) -> bytes:
    return json.dumps({"version": 1, "ok": True, "body": "x", **changed}).encode() + b"\n"


@pytest.mark.parametrize(
    ("data", "status"),
    [
        (GOOD[:-1], 0),
        (GOOD + b"\n", 0),
        (GOOD[:-1] + GOOD, 0),
        (said(more=1), 0),
        (GOOD.replace(b'"body"', b'"body":"x","body"'), 0),
        (said(version=2), 0),
        (said(version=1.0), 0),
        (said(version=None), 0),
        (said(ok="true"), 0),
        (said(ok=None), 0),
        (said(body=None), 0),
        (said(label="One two three"), 0),
        (b'{"version":1,"ok":true}\n', 0),
        (said(body="\ud800"), 0),
        (GOOD, 1),
        (b'{"version":1,"ok":false,"error":"timeout"}\n', 0),
        (b'{"version":1,"ok":false,"error":"else"}\n', 1),
        (b'{"version":1,"ok":false,"error":[]}\n', 1),
        (b"", 0),
    ],
)
def test_anything_but_exactly_one_answer_is_a_failure(data: bytes, status: int) -> None:
    assert parse_summary_response(data, status) == GeneratedPushSummary(error="invalid helper protocol")


@pytest.mark.parametrize("body", ["", " \ufeff", "x" * 181, "月" * 181, "a\nb", "a\tb", "a\u202eb", "# x", "**x**"])
def test_answer_whose_body_cannot_be_shown_is_a_failure(body: str) -> None:
    assert parse_summary_response(said(body=body), 0) == GeneratedPushSummary(error="invalid compose result")


def test_valid_answer_gives_its_body_or_its_fixed_word() -> None:
    assert parse_summary_response(GOOD, 0) == GeneratedPushSummary("Tests pass.")
    assert (
        parse_summary_response(b'{"version":1,"ok":false,"error":"unavailable_model"}\n', 1).error
        == "helper model unavailable"
    )


@pytest.mark.parametrize(
    ("more", "label", "refresh", "got"),
    [
        ({"label": "Fix the parser"}, "", True, GeneratedPushSummary("x", "Fix the parser")),
        ({"label": "Fix the new parser"}, "Fix the parser", True, GeneratedPushSummary("x", "Fix the new parser")),
        ({}, "Fix the parser", True, GeneratedPushSummary("x")),
        ({}, "Fix the parser", False, GeneratedPushSummary("x")),
        ({}, "", False, GeneratedPushSummary("x")),
        ({}, "", True, GeneratedPushSummary(error="invalid helper protocol")),
        ({"label": "Fix the parser"}, "", False, GeneratedPushSummary(error="invalid helper protocol")),
        ({"label": "Fix the parser"}, "Fix the parser", False, GeneratedPushSummary(error="invalid helper protocol")),
        ({"label": None}, "Fix the parser", True, GeneratedPushSummary(error="invalid helper protocol")),
        ({"label": 7}, "", True, GeneratedPushSummary(error="invalid helper protocol")),
    ],
)
def test_answer_may_have_a_label_only_where_one_is_allowed(
    more: dict[str, object], label: str, refresh: bool, got: GeneratedPushSummary
) -> None:
    assert parse_summary_response(said(**more), 0, label, refresh=refresh) == got


@pytest.mark.parametrize(
    "label",
    [
        "Two words",
        "one two three four five",
        "KEEP",
        "",
        " ",
        "月" * 19 + " a bcd",
        "a b **c**",
        "a b\tc",
        "a b \u202ec",
    ],
)
def test_answer_with_an_invalid_label_is_a_failure(label: str) -> None:
    assert parse_summary_response(said(label=label), 0, "Fix the parser", refresh=True) == GeneratedPushSummary(
        error="invalid compose result"
    )


def test_label_at_its_length_limit_is_valid() -> None:
    assert is_valid_session_label("月" * 18 + " a bcd")
    assert is_valid_session_label("a  b\u3000c d")
    assert not is_valid_session_label("月" * 19 + " a b")


@pytest.mark.parametrize(
    "body",
    [
        "task_id",
        "x*y",
        "see #123",
        "<identifier>",
        "~1",
        "~~ open",
        "🚢 \u200d",
        "月" * 180,
        "a < b > c",
        "-x",
        "May 5. is",
    ],
)
def test_body_that_only_looks_like_markup_is_plain(body: str) -> None:
    assert is_valid_push_body(body)


@pytest.mark.parametrize(
    "body",
    [
        "```x", "a `b` c", "## x", "- x", "1. x", "1) x", "*a*", "say **a b**.", "_a_", "(~~a~~)", "[a](b)", "> x",
        "---",
        "* * *", "    x", "<https://x>", "<a@b.c>", "\u061cx",
    ],
)  # fmt: skip
def test_body_with_markup_is_not_plain(body: str) -> None:
    assert not is_valid_push_body(body)


def test_missing_program_is_reported_as_unavailable() -> None:
    assert composed(SummaryCommandConfig("no-such-program-here", "p", "m", "low")) == GeneratedPushSummary(
        error="helper unavailable"
    )


def test_hung_program_is_ended_with_its_children(tmp_path: Path) -> None:
    # A child that holds the pipe open, as the program does: both have to go before the pipe ends.
    model = write_summary_program(tmp_path, "os.fork()\nimport signal\nsignal.pause()")
    launch = tmp_path / "launch"
    launch.write_text(f'#!/bin/sh\nexec 9>"{tmp_path}/held"\nexec "{model.program}"\n')
    launch.chmod(0o755)
    os.mkfifo(tmp_path / "held")
    holder = os.open(tmp_path / "held", os.O_RDONLY | os.O_NONBLOCK)
    try:
        assert composed(model.replace(program=str(launch)), limit=1) == GeneratedPushSummary(error="helper timed out")
        os.set_blocking(holder, True)
        assert os.read(holder, 1) == b""  # nobody has it open any more
    finally:
        os.close(holder)


def test_cancelled_composer_ends_what_runs_and_starts_nothing(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "ran")
    code = f"open({str(tmp_path / 'ran')!r}, 'w').close()\nimport signal\nsignal.pause()"
    model = write_summary_program(tmp_path, code)
    writer = SummaryCommandRunner(model, os.environ, SystemClock(), 30)
    got: list[GeneratedPushSummary] = []
    thread = Thread(target=lambda: got.append(writer.compose(PI_TURN)))
    thread.start()
    with open(tmp_path / "ran", encoding="utf-8") as ran:
        ran.read()  # it has started
    writer.cancel()
    thread.join(60)
    assert got == [GeneratedPushSummary(error="helper canceled")]
    assert writer.compose(PI_TURN) == GeneratedPushSummary(error="helper canceled")
    writer.cancel()


@pytest.mark.parametrize(
    "code", ["sys.stdout.write('x' * 99999)", "os.write(1, b'x' * 4097)\nimport signal\nsignal.pause()"]
)
def test_program_that_floods_its_output_is_ended_at_once(tmp_path: Path, code: str) -> None:
    assert composers.OUTPUT_BYTES == 4096
    assert composed(write_summary_program(tmp_path, code)) == GeneratedPushSummary(error="invalid helper protocol")


def test_answer_counts_even_if_the_program_never_reads_its_input(tmp_path: Path) -> None:
    assert composed(write_summary_program(tmp_path, f"sys.stdout.buffer.write({GOOD!r})")) == GeneratedPushSummary(
        "Tests pass."
    )


@pytest.mark.guard
def test_error_says_that_the_summary_program_could_not_run_or_was_cancelled(home):
    runner = composer.SummaryCommandRunner(composer.SummaryCommandConfig(home.path, "p", "m", "low"), {}, home.clock)
    try:
        assert runner.compose(STOP).error == composer.FAILED
    finally:
        runner.cancel()
        os.close(runner._canceled)
    assert runner.compose(STOP).error == composer.CANCELED
