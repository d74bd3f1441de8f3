"""The list, with a real daemon and real terminals, in which a shell script does what an agent does."""

import base64
import json
import subprocess
import time

import pytest

from sot_tui.engine.notify import pushing
from sot_tui.engine.terminals import row_evidence
from sot_tui.notify import unhooked_needs
from tests.notify import ntfy
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until

pytestmark = pytest.mark.e2e

PUPPET = """#!/bin/bash
stty -echo; echo "started with:$(printf ' %.60s' "$@")"
while read -r line; do eval "$line"; done
"""
"""Runs each line that is typed into it. It shortens its arguments, since the hooks' settings would fill the screen."""

DIALOG = rf"{'─' * 120}\n Bash command\n  ls\n Do you want to proceed?\n ❯ 1. Yes\n   2. No\n\n esc to cancel"


def report(state, words="", more=""):
    return rf"printf '\e]7501;state={state}:app=claude-code:msg={base64.b64encode(words.encode()).decode()}{more}\a'"


def hook(event, **said):
    return f"echo '{json.dumps({'session_id': 'one', **said})}' | sot-tui hook {event} >/dev/null"


def do(row, *lines):
    row.type("; ".join(lines) + "\n")


def started(machine, agent="claude"):
    machine.write(f".local/bin/{agent}", PUPPET).chmod(0o755)
    row = machine.start_row(agent)
    row.wait_for_text("started with")
    return row


def test_reported_state_shows_in_every_query_and_survives_a_restart(machine):
    row = started(machine)
    do(row, hook("session-start"), hook("prompt", prompt="go"), report("blocked", "approve Bash: pytest -q"))
    line = row.wait_for_state("blocked", "approve Bash: pytest -q", evidence="report", needs_you="blocked")
    assert "[blocked] approve Bash: pytest -q" in machine.run("list")
    assert "its agent reports that it is waiting for you" in machine.run("explain", "@Api-box")
    assert [(one["state"], one["since"]) for one in machine.list_json()["agents"]] == [("blocked", line["since"])]
    until(lambda: machine.ask("tui.fleet")["counts"]["blocked"] == 1)
    machine.stop()
    assert (
        "no background service runs"
        in subprocess.run([COMMAND, "list"], capture_output=True, text=True, check=True).stderr
    )
    machine.start()
    row.wait_for_state("blocked", evidence="report", since=line["since"])
    do(row, report("idle"))
    row.wait_for_state("idle", needs_you=None)
    until(lambda: machine.ask("workspace.list")["workspaces"][0]["agent_state"] == "working")


def test_declined_question_is_cleared_but_one_that_ends_a_turn_stays(machine):
    row = started(machine)
    asks = hook("blocked", tool_input={"questions": [{"question": "which?"}]})
    do(row, hook("session-start"), hook("prompt", prompt="go"), asks, report("idle"))
    row.wait_for_state("idle", evidence="report")
    assert machine.entry()["question"] == "which?"
    do(row, hook("prompt", prompt="go"), hook("stop", last_assistant_message="SITREP-QUESTION: which?"))
    row.wait_for_state("blocked", "which?")


@pytest.mark.shorten(row_evidence, READ_SECS=1)
def test_codex_that_reconnects_says_so_until_its_screen_no_longer_does(machine):
    row = started(machine, "codex")
    do(row, report("working").replace("claude-code", "codex"))
    row.wait_for_state("working")
    do(row, r"printf '\e[2J\e[H• Reconnecting... waiting for network (3s • esc to interrupt)'")
    row.wait_for_state("working", "Waiting for the network", needs_you=None)
    do(row, r"printf '\e[2J\e[H• Working (9s • esc to interrupt)'")
    row.wait_for_state("working", summary="")


def test_reported_done_state_needs_the_user_until_viewed_and_does_not_come_back(machine):
    row = started(machine)
    do(row, report("done"))
    row.wait_for_state("done", needs_you="done")
    until(lambda: machine.ask("tui.fleet")["counts"]["done"])
    machine.run_engine_command("clear_done", handle="Api-box")
    machine.stop()
    machine.start()
    row.wait_for_state("idle", evidence="report")
    do(row, report("working"), report("done"))
    row.wait_for_state("done")


def test_dialog_is_stamped_when_it_appears_and_resumed_when_it_goes_but_never_answered(machine):
    row = started(machine)
    do(row, hook("session-start"), hook("prompt", prompt="go"), rf"printf '\e[2J\e[H{DIALOG}'")
    row.wait_for_state("blocked", "Bash command", evidence="screen")
    until(lambda: machine.entry().get("dialog") == "Bash command")
    machine.send_mail()
    until(lambda: "not notified of its messages: dialog open" in machine.run("explain", "@Api-box"))
    do(row, r"printf '\e[2J\e[Hnothing came before'")
    until(lambda: "dialog" not in machine.entry())
    until(lambda: row.text().strip() == "nothing came before", row.text)


def test_report_of_a_suspended_or_exited_program_is_ignored(machine):
    script = machine.write("job", f"{report('working', 'Building')}; sleep 300")
    row = machine.start_row("none")
    row.wait_for_state("shell", "at its prompt")
    do(row, f"bash {script}")
    row.wait_for_state("working", "Building")
    row.type("\x1a")
    row.wait_for_state("shell", "at its prompt")
    do(row, "fg")
    row.wait_for_state("working", "Building")
    row.type("\x03")
    row.wait_for_state("shell", "at its prompt")
    do(row, "sleep 300")
    row.wait_for_state("shell", "running sleep")
    row.type("\x03")
    row.wait_for_state("shell", "at its prompt")
    do(row, "exit 3")
    row.wait_for_state("ended", needs_you=None)


def test_crashed_agent_needs_the_user_and_is_pushed_once_but_a_stopped_one_is_not(machine, monkeypatch):
    with ntfy.serving() as topic:
        monkeypatch.setenv("STEWARD_NTFY_URL", topic.url)
        row = started(machine)
        do(row, hook("session-start"), hook("prompt", prompt="go"), report("working"), "exit 134")
        row.wait_for_state("ended", "crashed: it exited with 134", needs_you="crashed")
        until(lambda: topic.bodies)
        machine.stop()
        machine.start()
        row.wait_for_state("ended", needs_you="crashed")
        until(lambda: machine.ask("tui.fleet")["needs_you"])
        assert machine.run_engine_command("set_aside", handle="Api-box", aside=True)["good"]
        row.wait_for_state("ended", needs_you=None)
        row.restart()
        row.wait_for_text("started with")
        do(row, report("error", "API Error"))
        until(lambda: "API Error" in topic.bodies)
        machine.run_engine_command("end_row", row=row.id, remove=False)
        row.wait_for_state("ended", needs_you=None)
    assert topic.bodies == ["crashed: it exited with 134, in the middle of a turn", "API Error"]


def test_terminal_switches_to_the_conversation_that_a_hook_reports(machine):
    row = started(machine)
    for name in ("one", "two", "newest"):
        machine.write(f".claude/projects/any/{name}.jsonl", "{}")
    do(row, hook("session-start"), hook("session-start", session_id="two", source="clear"), "comm-poll.sh && echo read")
    row.wait_for_text("read\n")
    row.restart()
    row.wait_for_text("started with: --resume two")


def test_agent_defined_only_by_a_file_starts_shows_its_state_and_resumes(machine):
    machine.write(".local/bin/rob", PUPPET).chmod(0o755)
    machine.write(
        "../config/sot/agents/robin.toml",
        'name = "Robin"\nprogram = "rob"\nnew = ["--id", "{id}"]\nresume = ["--again", "{id}"]\n'
        '[environment]\nMOOD = "fine"\n[titles]\nworking = "^busy"\nblocked = "^help"\n',
    )
    row = machine.start_row("robin")
    assert ["robin", "Robin"] in machine.run_engine_command("list_folders", prefix="")["agents"]
    row.wait_for_text("started with: --id ")
    chosen = row.text().partition("--id ")[2].split()[0]
    row.wait_for_state("no signal")
    for title, state in (("busy", "working"), ("help", "blocked")):
        do(row, rf"printf '\e]0;{title}\a'", "echo $MOOD")
        row.wait_for_state(state, evidence="title", handle="Api-box")
    row.wait_for_text("fine")
    machine.send_mail()
    until(lambda: "robin: never typed into" in machine.run("explain", "@Api-box"))
    assert row.restart().endswith(f"--again {chosen}")


@pytest.mark.parametrize("name", ["x;touch P", "two words", "it's $(touch P) `touch P`"])
def test_folder_name_in_the_context_stays_literal_when_a_shell_evaluates_it(machine, name):
    folder = machine.folder / name
    folder.mkdir()
    script = '"$0" join >/dev/null; eval "$("$0" context)"; printf %s "$REPO|$PROJECT_ROOT"'
    ran = subprocess.run(["bash", "-c", script, COMMAND], cwd=folder, capture_output=True, text=True, check=True)
    assert (ran.stdout, list(folder.iterdir())) == (f"{name}|{folder}", [])


@pytest.mark.guard
def test_stop_is_not_pushed_until_the_only_background_work_left_is_an_old_command(machine):
    def pushed(*kinds):
        tasks = [{"id": kind, "type": kind, "status": "running"} for kind in kinds]
        stop = {
            "session_id": "s",
            "hook_event_name": "Stop",
            "last_assistant_message": "Built.",
            "background_tasks": tasks,
        }
        return "Built." in machine.run(
            "notify", "--dry-run", "--state-base", str(machine.home), stdin_text=json.dumps(stop)
        )

    assert [pushed(), pushed("subagent"), pushed("shell")] == [True, False, False]
    machine.write("background/s", {"shell": 1.5, "subagent": 1.5})
    assert [pushed("shell", "subagent"), pushed("shell")] == [False, True]


def test_report_is_ignored_if_a_wrapper_outlives_its_agent(machine):
    machine.write(".local/bin/claude", PUPPET).chmod(0o755)
    row = machine.start_row("none", "bash", str(machine.write("wrapper", "claude; sleep 300; true")))
    row.wait_for_text("started with")
    do(row, report("blocked", "approve"))
    row.wait_for_state("blocked", "approve")
    do(row, "kill -9 $$")
    row.wait_for_state("shell", "running wrapper", needs_you=None)


@pytest.mark.shorten(pushing, TICK_SECS=0.2)
@pytest.mark.shorten(unhooked_needs, DIALOG_DELAY_SECS=1)
def test_dialog_known_only_from_the_title_is_pushed_once_across_a_restart(machine, monkeypatch):
    with ntfy.serving() as topic:
        monkeypatch.setenv("STEWARD_NTFY_URL", topic.url)
        row = started(machine, "codex")
        do(row, r"printf '\e]0;[ ! ] Action Required\a'")
        until(lambda: topic.bodies)
        do(row, r"printf '\e]0;[ . ] Action Required\a'")
        machine.stop()
        machine.start()
        row.wait_for_state("blocked")
        machine.project = machine.home
        do(started(machine, "codex"), report("blocked", "a later one"))
        until(lambda: "a later one" in topic.bodies)
        assert len(topic.bodies) == 2
        do(row, r"printf '\e]0;at rest\a'")
        until(lambda: row.line()["state"] != "blocked")
        time.sleep(2)  # its screen is read once more
        until(lambda: machine.ask("tui.fleet")["counts"]["blocked"] == 1)
        do(row, r"printf '\e]0;[ ! ] Action Required\a'")
        until(lambda: len(topic.bodies) == 3)


@pytest.mark.shorten(pushing, TICK_SECS=0.2)
@pytest.mark.shorten(unhooked_needs, DIALOG_DELAY_SECS=1)
def test_engine_does_not_push_a_dialog_that_the_hooks_of_the_agent_push(machine, monkeypatch):
    with ntfy.serving() as topic:
        monkeypatch.setenv("STEWARD_NTFY_URL", topic.url)
        machine.write(".claude/settings.json", {})
        machine.run("hooks", "install", "--notify")
        row = started(machine)
        do(row, hook("session-start"), hook("prompt", prompt="go"), report("blocked", "the hook's"))
        row.wait_for_state("blocked")
        machine.project = machine.home
        do(started(machine, "codex"), report("blocked", "the engine's").replace("claude-code", "codex"))
        until(lambda: "the engine's" in topic.bodies)
    assert topic.bodies == ["the engine's"]


def session_file(name, folder="$HOME/.claude", pid="$$"):
    return (
        f"""mkdir -p {folder}/sessions; echo '{{"sessionId":"{name}","status":"busy"}}' >{folder}/sessions/{pid}.json"""
    )


def test_conversation_is_found_after_a_wrapper_moves_the_agent_folder(machine):
    machine.write("real/claude", PUPPET).chmod(0o755)
    machine.write(".local/bin/claude", '#!/bin/sh\nCLAUDE_CONFIG_DIR=~/work exec ~/real/claude "$@"').chmod(0o755)
    machine.write("work/projects/any/mine.jsonl", "{}")
    row = machine.start_row("claude")
    row.wait_for_text("started with")
    do(row, session_file("mine", "$HOME/work"))
    until(lambda: machine.ask("tui.fleet")["counts"]["working"])
    assert "--resume mine" in row.restart()


@pytest.mark.stress
def test_agent_keeps_its_conversation_when_it_calls_another_agent_as_a_tool(machine):
    machine.write("../config/sot/agents/robin.toml", 'new = ["--id", "{id}"]\nresume = ["--again", "{id}"]')
    row = started(machine, "robin")
    chosen = row.text().partition("--id ")[2].split()[0]
    do(row, "sleep 300 & " + session_file("childs", pid="$!"))
    until(lambda: machine.ask("tui.fleet")["counts"]["working"])
    assert row.restart().endswith(f"--again {chosen}")


def test_resume_arguments_without_an_id_in_an_agent_file_are_used_as_written(machine):
    machine.write("../config/sot/agents/robin.toml", 'resume = ["--continue"]')
    assert started(machine, "robin").restart().endswith("robin --continue")


def test_invalid_pattern_rejects_only_its_own_agent(machine):
    unfit = [("robin", r"^(\w+ ?)+$", "repeats a group"), ("wren", "(?a)(?u)x", "no regular")]
    for agent, pattern, _ in unfit:
        machine.write(f"../config/sot/agents/{agent}.toml", f"[screen]\nblocked = '{pattern}'")
    started(machine).wait_for_state("no signal")
    for agent, _, why in unfit:
        assert (
            why in machine.run_engine_command("create_row", label="", root=str(machine.home), agent=agent)["sentence"]
        )
