"""A capsule puts off drawing while nobody looks, which changes nothing that a viewer sees."""

import os

import pytest

from tests.support.polling import until

pytestmark = pytest.mark.e2e


def test_first_view_has_everything_that_was_drawn_while_nobody_watched(row):
    os.mkfifo(row.root / "say")
    wire = row.start_and_connect("sh", "-c", "echo up; exec cat <>say")
    wire.wait_for_text("up")
    (cast,) = row.folder.glob("voyages/*/run.cast")
    for word in ("one", "two", "three"):
        (row.root / "say").write_text(word)
        until(lambda word=word: word in cast.read_text())
        said = wire.ask("snapshot")
        assert word in str(said["rows"])
        assert said["lag"] == 0
