"""The first commands of a new user, at a terminal and in a fresh home."""

import re
import subprocess

import pytest

from sot_tui.cli import dispatch
from sot_tui.cli.manual import usage
from sot_tui.setup import scripts
from tests.planned.short_waits import NO_PLUGIN
from tests.support.polling import until
from tests.support.second_machine import other_machines

__all__ = ["other_machines"]
pytestmark = [pytest.mark.e2e, pytest.mark.timeout(400), NO_PLUGIN]


def list_examples(text):
    """Return the commands under `Examples:`, without their descriptions."""
    block = text.partition("Examples:")[2].partition("Usage:")[0]
    return [re.split(r" {2,}", line.strip())[0] for line in block.splitlines() if line.strip()]


def list_examples_of(verb):
    return list_examples(usage.load_subcommand_help(verb))


def test_short_help_has_twelve_commands(person):
    overview = person.run("sot-tui --help")
    listed = re.findall(r"(?m)^  ([a-z-]+)  ", overview)
    assert " ".join(listed) == "setup spawn plan list needs answer prompt show accept reject merge despawn"


@pytest.mark.stress
def test_examples_of_the_short_help_work(night, person):
    overview = person.run("sot-tui --help")
    (night.project / "tasks.md").write_text("- touch one\n- touch two\n")
    dashboard, *examples = list_examples(overview)
    assert (dashboard, len(examples)) == ("sot-tui", 2)
    for example in examples:
        person.run(example)
    night.wait_for(**{"touch-one": "passed", "touch-two": "passed"})
    until(lambda: "fix the tests" in night.heard(), night.describe)


@pytest.mark.parametrize("example", [*list_examples_of("list"), *list_examples_of("needs"), "sot-tui away"])
def test_example_that_needs_no_agent_works_in_a_fresh_home(person, example):
    person.run(example)


@pytest.mark.stress
def test_examples_of_deciding_work_on_the_tasks_that_they_name(night, person):
    night.machine.start()
    night.plan("tax", "touch tax")
    night.plan("docs", "touch docs")
    person.run("sot-tui spawn --task true")
    night.wait_for(tax="passed", docs="passed")
    until(lambda: "true" in night.heard())
    person.run("sot-tui show docs")
    reject, undo, _decline = list_examples_of("reject")
    for example in (*list_examples_of("show"), *list_examples_of("accept"), reject, undo):
        person.run(example)


def test_piped_spawn_starts_no_service(night):
    ran = subprocess.run(
        [night.machine.commands / "sot-tui", "spawn"], cwd=night.project, capture_output=True, check=False
    )
    assert ran.returncode == 1
    assert not night.machine.ask("ping")


@pytest.mark.parametrize("verb", sorted(set(scripts.SCRIPTS.values()) | {"plan", "show", "accept", "reject"}))
def test_mistake_at_a_terminal_names_no_script(person, verb):
    output = person.fail(f"sot-tui {verb} --no-such-option")
    assert not re.search(r"comm-[a-z-]+\.sh", output)
    assert f"sot-tui {verb}" in output
    assert "Examples:" not in output


def test_script_and_pipe_keep_the_protocols_wording(night, person):
    script = night.machine.write("comm-list.sh", scripts.render_script("comm-list.sh").decode())
    script.chmod(0o755)
    program = night.machine.commands / "sot-tui"
    assert person.fail(f"{script} --jsno", SOT_TUI_BIN=str(program)).startswith("comm-list.sh: unknown option")
    piped = subprocess.run([program, "list", "--jsno"], capture_output=True, text=True, check=False)
    assert piped.stderr.startswith("comm-list.sh: unknown option")
    assert "Examples:" in piped.stderr


@pytest.mark.parametrize(("guess", "meant"), [("start", "spawn"), ("stop", "despawn"), ("approve", "accept")])
def test_likely_guess_points_to_the_command(person, guess, meant):
    assert f"perhaps '{meant}'" in person.fail(f"sot-tui {guess}")


def test_no_guess_is_a_command():
    assert dispatch.SUBCOMMANDS.keys().isdisjoint(guess for guesses in dispatch._GUESSES for guess in guesses)


def test_list_has_the_dashboards_lines_for_a_person_and_addresses_for_an_agent(night, person, other_machines):
    atlas = other_machines.add("atlas")
    atlas.start()
    atlas.run("join", "--name", "api")
    atlas.run("status", "blocked", "which \x1b]0;x\x07port?")
    night.machine.start()
    night.plan("tax", "echo 1 > tax")
    night.wait_for(tax="passed")
    for columns in (80, 200):
        listed = person.run("sot-tui list", columns=columns)
        assert re.search(
            r"(?s)Needs you ─+\n \S+@atlas +◆.*port\?.*To review ─+\n shop/tax +✓ echo 1 > tax +passed", listed
        )
        assert max(map(len, listed.splitlines())) <= columns
        assert "\x1b" not in listed
    assert "@atlas" not in person.run("sot-tui list --local")
    assert "shop/tax" not in person.run("sot-tui --on atlas list")
    for_model = person.run("sot-tui list", CLAUDECODE="1", columns=200)
    assert "task: to review, because it passed its check (it waits for your user, not for you)" in for_model
    atlas.disconnect()
    assert "the agents on atlas are not shown" in person.run("sot-tui list")
