"""The bounded runner, with real processes."""

import os

import pytest

from sot_tui.base import runner


def test_run_returns_the_exit_code_and_both_outputs(tmp_path):
    script = 'cat; pwd; echo "$WORD" >&2; exit 3'
    result = runner.run_program(["/bin/sh", "-c", script], 60, env={"WORD": "hi"}, cwd=str(tmp_path), stdin=b"in ")
    assert result == (3, f"in {tmp_path.resolve()}\n".encode(), b"hi\n")


def test_timeout_kills_the_programs_children_too(tmp_path):
    os.mkfifo(tmp_path / "held")
    reader = os.open(tmp_path / "held", os.O_RDONLY | os.O_NONBLOCK)
    try:
        with pytest.raises(TimeoutError):
            runner.run_program(["/bin/sh", "-c", "sleep 600 > held & wait"], 0.5, cwd=str(tmp_path))
        os.set_blocking(reader, True)
        assert os.read(reader, 1) == b""  # end of file: no writer is left
    finally:
        os.close(reader)


@pytest.mark.parametrize("command", [["/no/such/program"], ["/bin/sh", "-c", "echo half; exit 1"], ["echo", "a\0b"]])
def test_output_is_empty_if_the_program_fails_or_cannot_start(command):
    assert runner.run_and_capture_stdout(command, 60) == ""
