"""What a person reads who tries two sessions in plain terminals, with nothing set up."""

import os
import re

import pexpect

from tests.e2e.box import COMMAND


def typed(folder, *words, **more):
    folder.mkdir(exist_ok=True)
    return pexpect.run(" ".join((COMMAND, *words)), cwd=folder, env=os.environ | more, timeout=120).decode()


def test_second_join_when_its_advice_is_followed_then_the_warnings_end_and_each_failure_has_a_step(comm_home):
    first, second = comm_home.parent / "a", comm_home.parent / "b"
    typed(first, "join", "alice")
    own = re.search(r"export SOT_COMM_SELF_FILE=(\S+);", typed(second, "join", "bob"))[1]
    assert "Run `sot-tui join NAME` here" in typed(first, "ask", "@bob", "which?")
    assert "takes over" not in typed(second, "join", "bob", SOT_COMM_SELF_FILE=own)
    assert "takes over" not in typed(first, "join", "alice")
    assert "start `sotd run`" in typed(first, "send", "@bob", "hello")
