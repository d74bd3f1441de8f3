"""The one tree of exceptions: each carries the sentence that is shown, and says it as text too."""

import pytest

from sot_tui.base.errors import RefusedError, SotError, StdoutWriteError, UnreadableError, UsageError


@pytest.mark.parametrize("kind", [SotError, UnreadableError, RefusedError, UsageError, StdoutWriteError])
def test_exception_shows_its_message_as_its_text(kind: type[SotError]) -> None:
    error = kind("It is so.")
    assert (error.message, str(error)) == ("It is so.", "It is so.")


def test_stdout_error_is_quiet_only_if_the_reader_left_by_itself() -> None:
    assert not StdoutWriteError("x").quiet
    assert StdoutWriteError("x", quiet=True).quiet
