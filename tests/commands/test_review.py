"""A list from its plan to its landing, with commands alone."""

import json

import pytest

from tests.planned.night import git
from tests.planned.short_waits import NO_PLUGIN
from tests.support.forking import preloaded
from tests.support.polling import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(400), NO_PLUGIN]


@pytest.fixture
def finished(night):
    night.machine.start()
    night.plan("tax", "echo 19 > tax")
    night.wait_for(tax="passed")


def get_phase(night, name):
    return json.loads(night.machine.run("show", name, "--json"))["phase"]


def test_list_lands_without_its_rejected_task(night, person):
    night.machine.write("list.md", "- touch good\n- touch bad\n")
    assert "nothing was planned" in person.fail(f"sot-tui plan {night.machine.home}/list.md", answer="n")
    person.run(f"sot-tui plan {night.machine.home}/list.md")
    night.wait_for(**{"touch-good": "passed", "touch-bad": "passed"})
    assert "Next: sot-tui show shop/touch-" in person.run("sot-tui list")
    page = person.run("sot-tui show touch-good")
    assert all(text in page for text in ("You asked    touch good", "All done.", "passed", "=== good (new"))
    person.run("sot-tui accept touch-good")
    person.run("sot-tui reject touch-bad")
    person.fail("sot-tui merge touch-bad")
    person.run("sot-tui merge touch-good")
    assert git(night.project, "ls-files").split() == [".gitignore", "good"]
    assert (night.tree("touch-bad") / "bad").exists()


def assert_agent_reads_the_task_but_does_not_see_it_for_the_user(person):
    page = person.run("sot-tui show tax", CLAUDECODE="1")
    assert "All done." in page
    assert "+19" not in page
    assert "you have not seen its work" in person.fail("sot-tui accept tax")


@pytest.mark.usefixtures("finished")
def test_only_the_user_can_accept_and_only_the_files_that_were_shown(night, person):
    assert get_phase(night, "tax") == "to_review"  # JSON has no diff
    assert "you have not seen its work" in person.fail("sot-tui accept tax")
    assert_agent_reads_the_task_but_does_not_see_it_for_the_user(person)
    assert "+19" in person.run("sot-tui show tax")
    for verb in ("accept", "reject"):
        assert "only a person may do this" in person.fail(f"sot-tui {verb} tax", CLAUDECODE="1")
    assert get_phase(night, "tax") == "to_review"

    (night.tree("tax") / "tax").write_text("\x1b[2J0\n")
    assert "its files have changed since you saw them" in person.fail("sot-tui accept tax")
    page = person.run("sot-tui show tax")
    assert "+␛[2J0" in page
    assert "since you last looked: tax" in page
    assert "sot-tui merge --accepted" in person.run("sot-tui accept tax")
    assert get_phase(night, "tax") == "accepted"
    assert "is not rejected" in person.fail("sot-tui reject tax --undo")
    person.run("sot-tui accept tax --undo")
    assert get_phase(night, "tax") != "accepted"


def assert_page_does_not_pass_edited_files_and_accept_names_a_failure(night, person):
    (night.tree("tax") / "broken").touch()
    assert "passed" not in person.run("sot-tui show tax")
    night.wait_for(tax="failed")
    assert "Next: sot-tui prompt shop/tax" in person.run("sot-tui show tax")
    assert "although it failed its check" in person.run("sot-tui accept tax")


def assert_long_page_goes_to_the_pager_or_else_to_the_terminal(night, person):
    (night.tree("tax") / "tax").write_text("rate\n" * 60)
    paged = night.machine.home / "paged"
    assert "+rate" not in person.run("sot-tui show tax", PAGER=f"cat > {paged}")
    assert paged.read_text().count("+rate") == 60
    assert person.run("sot-tui show tax", PAGER="no-such-pager").count("+rate") == 60


def assert_short_name_is_completed_and_despawn_gives_the_full_one(night, person):
    for verb in ("show", "accept", "merge"):
        assert "shop/tax\n" in night.machine.run("completion", "--", "sot-tui", verb, "sh")
    assert night.machine.run("completion", "--", "sot-tui", "show", "ta") == "tax\n"
    assert ":folders" not in night.machine.run("completion", "--", "sot-tui", "plan", "ta")
    assert "sot-tui despawn shop/tax" in person.fail("sot-tui despawn tax")
    person.run("sot-tui despawn shop/tax")


@pytest.mark.usefixtures("finished")
def test_task_is_accepted_despite_a_failure_then_paged_and_removed(night, person):
    assert_page_does_not_pass_edited_files_and_accept_names_a_failure(night, person)
    assert_long_page_goes_to_the_pager_or_else_to_the_terminal(night, person)
    assert_short_name_is_completed_and_despawn_gives_the_full_one(night, person)


def test_piped_show_prints_only_an_agents_last_answer(night, person):
    person.run("sot-tui spawn")
    command = [night.machine.commands / "sot-tui", "show", "shop"]
    before = preloaded.run(command, capture_output=True, text=True, check=False)
    assert (before.returncode, before.stdout) == (1, "")
    person.run("sot-tui prompt shop true")
    until(lambda: preloaded.run(command, capture_output=True, text=True, check=False).stdout == "All done.\n")
