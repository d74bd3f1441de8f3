"""A command that came with the project runs only once the user has approved it."""

import os
from contextlib import contextmanager

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.work.working_copy import approval, teardown


@contextmanager
def typing(answer):
    saved, (reader, writer) = os.dup(0), os.pipe()
    os.write(writer, answer)
    os.close(writer)
    os.dup2(reader, 0)
    try:
        yield
    finally:
        os.dup2(saved, 0)
        os.close(saved)
        os.close(reader)


@pytest.mark.parametrize("answer", [b"y\n", b"n\n", b"\n", b""])
def test_setup_when_asked_in_a_terminal_then_only_yes_approves_it(tmp_path, answer):
    with typing(answer):
        command = approval.ask_in_terminal(str(tmp_path), "setup", lambda: "make")
    expected = ("make", True) if answer == b"y\n" else (None, False)
    assert (command, approval.is_approved(str(tmp_path), "make")) == expected


def test_teardown_when_it_is_not_approved_then_it_does_not_run(project):
    tree = project.agent("a")
    project.git("config", "sot-tui.teardown", "touch ran")
    with pytest.raises(RefusedError, match="not approved"):
        teardown.tear_down_worktree(str(tree))
    assert not (tree / "ran").exists()
    assert teardown.tear_down_worktree(str(tree), "touch ran")
    assert (tree / "ran").exists()
