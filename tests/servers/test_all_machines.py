"""A command does what its key does for all machines, or says that it does not."""

import pytest

pytestmark = pytest.mark.slow


def test_away_sets_every_machine_unless_one_is_named(pair):
    def list_away():
        roots = {"box": pair.night.machine.home.parent, "atlas": pair.atlas.folder}
        return {name for name, root in roots.items() if (root / "state/sot/tui/away").exists()}

    assert "On atlas:" in pair.run("away")
    assert list_away() == {"box", "atlas"}
    pair.run("away", "off", "--local")
    assert list_away() == {"atlas"}
    pair.run("away")
    pair.run("--on", "atlas", "away", "off")
    assert list_away() == {"box"}

    pair.night.machine.stop()
    assert "On atlas:" in pair.run("away", code=1)
    assert list_away() == {"box", "atlas"}
    pair.run("--on", "atlas", "away", "off")
    pair.night.machine.start()

    pair.atlas.disconnect()
    assert "away mode is unchanged on atlas" in pair.run("away", "off")
    assert list_away() == set()


def test_finished_and_merge_say_what_they_leave_out(pair):
    assert "the work on atlas is not shown" in pair.run("finished")
    assert "this ran in the home folder of atlas" in pair.merge("--passed", code=1)


def test_task_on_the_server_is_shown_and_accepted_from_the_laptop(pair):
    pair.send_project()
    pair.write_list("one", "two")
    pair.run("--on", "atlas", "plan", "TODO.md")
    pair.there.wait_for(**{"touch-one": "passed", "touch-two": "passed"})
    assert "sot-tui --on atlas show shop/touch-one" in pair.run("accept", "touch-one@atlas", code=1)
    assert "=== one (new" in pair.run("show", "touch-one@atlas")
    assert "sot-tui --on atlas merge shop/touch-one" in pair.run("--on", "atlas", "accept", "touch-one")
    pair.run("reject", "touch-two@atlas")
    pair.merge("shop/touch-one")
    assert "one" in pair.list_files()
    assert "two" not in pair.list_files()
