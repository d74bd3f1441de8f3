"""What a person reads who tries two sessions in plain terminals, with nothing set up."""

import os

import pexpect

from tests.support.programs import QUOTED_COMMAND


def typed(folder, *words, **more):
    folder.mkdir(exist_ok=True)
    return pexpect.run(" ".join((QUOTED_COMMAND, *words)), cwd=folder, env=os.environ | more, timeout=120).decode()


def test_second_join_leaves_the_first_its_address_and_a_failure_names_a_step(comm_home):
    first = comm_home.parent / "a"
    second = comm_home.parent / "b"
    typed(first, "join", "alice")
    assert "takes over" not in typed(second, "join", "bob")
    assert '"name":"alice"' in "".join(typed(first, "context", "--json").split())
    assert "start `sotd run`" in typed(first, "send", "@bob", "hello")
