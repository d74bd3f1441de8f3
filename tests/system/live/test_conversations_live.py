"""Real conversations, four in one folder: found, taken up and forked by the keys of a dashboard in a terminal."""

import json
import subprocess

import pytest

from tests.support.machine import AgentInRow
from tests.support.polling import until

pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]
TOPICS = ("aardvark", "bandicoot", "capybara", "dugong")


def search_with_headless_runs(screen, word):
    """Search the history. These tests make their conversations with headless runs, which are hidden at first."""
    screen.type(f"h{word}\r")
    until(lambda: word in map(str.strip, screen.text().splitlines()), screen.text)  # not the empty search's results
    if "run hidden" in until(lambda: ("1 found" in (shown := screen.text()) or "run hidden" in shown) and shown):
        screen.type(".")


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_right_conversation_resumes_if_three_others_share_its_folder(machine, set_up, agent):
    api = set_up(agent, hooks=agent == "claude")
    machine.write("../config/sot/agents/claude.toml", 'start = ["--permission-mode", "default"]')
    commit = "git -c user.name=A -c user.email=a@example.com commit -q --allow-empty -m start"
    for words in (commit.split(), *([agent, "-p" if agent == "claude" else "exec", topic] for topic in TOPICS)):
        subprocess.run(words, cwd=machine.project, stdin=subprocess.DEVNULL, capture_output=True, check=True)

    def found(word):
        return [hit["session_id"] for hit in json.loads(machine.run("find", word, "--json"))["hits"]]

    ids = {topic: found(topic) for topic in TOPICS}
    assert found("hello") == [one for topic in reversed(TOPICS) for one in ids[topic]]
    machine.start()
    screen = machine.start_in_tmux("sot-tui")

    def press(topic, key, answer=""):
        screen.wait_for_text("new agent")
        search_with_headless_runs(screen, topic)
        screen.wait_for_text("1 found")
        screen.wait_for_text(ids[topic][0][-12:])
        screen.type(key)
        if answer:
            screen.wait_for_text("is already running in this folder")
            screen.type(answer)
        until(lambda: "Conversations" not in screen.text(), screen.text)

    def goes_on(place, topic, word):
        """Say a word in a row, see what the model is sent, and return the conversations that have the word."""
        row = AgentInRow(machine, machine.ask("workspace.list")["workspaces"][place]["workspace_id"])
        row.wait_for_text(topic)
        row.wait_for_state("idle")
        row.submit_prompt(word)
        until(lambda: api.count_in_last_turn(word), row.text)
        # A worktree is named after its conversation, and an agent is told the addresses of the others.
        sent = [one for one in TOPICS if api.count_in_last_turn(one) > api.count_in_last_turn(f"-wt-{one}")]
        assert sent == [topic]
        row.wait_for_state("done")
        return row, until(lambda: found(word))

    press("bandicoot", "\r")
    assert goes_on(0, "bandicoot", "echidna")[1] == ids["bandicoot"]
    press("bandicoot", "\r")  # it is open, so this only goes there

    (original,) = machine.home.rglob(f"*{ids['capybara'][0]}.jsonl")
    before = original.read_bytes()
    press("capybara", "F", "\r")
    unprompted = AgentInRow(machine, machine.ask("workspace.list")["workspaces"][1]["workspace_id"])
    unprompted.wait_for_text("capybara")
    machine.run_engine_command("end_row", row=unprompted.id, remove=False)
    machine.run_engine_command("resume_row", row=unprompted.id)
    row, (copy,) = goes_on(1, "capybara", "fennec")
    assert [copy] not in ids.values()
    assert original.read_bytes() == before
    until(lambda: f"resume {copy}" in machine.run_engine_command("resume_line", row=row.id)["text"])

    press("aardvark", "\r", "\t\r")
    assert goes_on(0, "aardvark", "gerenuk")[1] == ids["aardvark"]

    press("bandicoot", "F", "\t\r")
    assert goes_on(0, "bandicoot", "hyrax")[1] not in ids.values()


@pytest.mark.parametrize("once", ["claude -p", "codex exec --skip-git-repo-check"])
def test_conversation_begun_above_the_state_root_resumes_in_its_own_folder(machine, set_up, once):
    set_up(once.split()[0], hooks=False)
    machine.write("../config/sot/agents/claude.toml", 'start = ["--permission-mode", "default"]')
    words = [*once.split(), "ibex"]
    subprocess.run(words, cwd=machine.folder, stdin=subprocess.DEVNULL, capture_output=True, check=True)
    machine.start()
    screen = machine.start_in_tmux("sot-tui")
    screen.wait_for_text("new agent")
    search_with_headless_runs(screen, "ibex")
    until(lambda: "1 found" in (shown := screen.text()) and "enter resume" in shown, screen.text)
    screen.type("\r")
    screen.wait_for_text("a folder of its own")
    screen.type("\r")
    row = AgentInRow(
        machine, until(lambda: machine.ask("workspace.list")["workspaces"], screen.text)[0]["workspace_id"]
    )
    row.wait_for_state("blocked")
    row.answer("2" if "claude" in once else "1")
    row.wait_for_text("ibex")
