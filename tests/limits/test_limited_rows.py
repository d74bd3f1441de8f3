"""A real daemon and real rows, each with a script that reports and draws as Claude Code does at a limit."""

import pytest

from sot_tui.base import processes
from tests.planned.short_waits import NO_PLUGIN
from tests.support.e2e.fixtures import open_dashboard
from tests.support.machine import AgentInRow, machine
from tests.support.polling import until
from tests.system.live.conftest import topic

__all__ = ["machine", "open_dashboard", "topic"]
pytestmark = [pytest.mark.e2e, NO_PLUGIN]

AGENT = r"""#!/bin/bash
talk=${CLAUDE_CONFIG_DIR:-~/.claude}/projects/p/$2.jsonl; mkdir -p "${talk%/*}"; echo "$1" >>"$talk"
printf '\e[?1049h'  # so that a resize cuts its rules, and does not wrap them
show() {
  rule=$(printf '─%.0s' $(seq "$(tput cols)"))
  printf '\e[2J\e[H%s\n\n%s\e[2;1H' "$rule" "$rule"
  printf '\e]7501;app=claude-code:state=%s:msg=%s\a' "$1" "$(printf %s "$2" | base64 -w0)"
}
show done
while read -erp $'❯\u00a0' state words; do
  echo "$state" >>"$talk"
  if [ "$state" = continue ]; then show working; else show "$state" "$words"; fi
done
"""
HIT = "error You've hit your limit\r"


def start(machine, count):
    machine.write(".local/bin/claude", AGENT).chmod(0o755)
    machine.start()
    rows = []
    for number in range(count):
        root = machine.folder / f"p{number}"
        root.mkdir()
        rows.append(
            AgentInRow(
                machine, machine.run_engine_command("create_row", label="", root=str(root), agent="claude")["row"]
            )
        )
        rows[-1].wait_for_state("done")
    return rows


def logged(machine, words):
    return sum(words in line["text"] for line in machine.run_engine_command("read_events", after=0)["lines"])


@pytest.mark.as_user
def test_limited_terminals_give_one_need_one_push_and_one_key_that_spares_a_draft(machine, topic, open_dashboard):
    machine.write("../config/sot/tui.toml", 'on_limited = "true"')
    *rows, drafted = start(machine, 3)
    for one in (*rows, drafted):
        one.type(HIT)
        one.wait_for_state("limited")
    drafted.type("my draft")
    drafted.wait_for_text("my draft")
    assert [need["kind"] for need in machine.ask("tui.needs")["needs"]] == ["limited"]
    terminal = open_dashboard(120, 40)
    terminal.wait_for_text("1 stopped")
    until(lambda: any("limit" in body for body in topic.bodies) and logged(machine, "on_limited"))
    terminal.press("C")
    until(lambda: logged(machine, "Told 3 agents to continue"), terminal.text)
    for one in rows:
        one.wait_for_state("working")
    assert ("continue" in drafted.text(), drafted.line()["queue"]["count"]) == (False, 1)
    pushes = [body for body in topic.bodies if "it is done" not in body]  # each row began with a finished turn
    assert (len(pushes), logged(machine, "on_limited")) == (1, 1), pushes


def test_switching_account_and_back_loses_none_of_the_conversation(machine):
    machine.write(".claude-auth/work/settings.json", {})
    machine.write(".claude-auth/broken/projects", "a file")
    (one,) = start(machine, 1)
    for account, why in (("../x", "no account"), ("default", "already"), ("broken", "keeps its account")):
        assert why in machine.run_engine_command("change_account", row=one.id, account=account)["sentence"]
    one.wait_for_state("done")
    one.type(HIT)
    one.wait_for_state("limited")
    assert machine.run_engine_command("change_account", row=one.id, account="work")["good"]
    one.wait_for_state("working")
    (first,) = machine.home.glob(".claude/projects/p/*")
    first.write_text("went on elsewhere")
    assert machine.run_engine_command("change_account", row=one.id, account="default")["good"]
    one.wait_for_state("done")
    assert first.read_text().split() == ["--session-id", "--resume", "error", "--resume", "continue", "--resume"]
    assert [path.read_text() for path in first.parent.glob("*.bak")] == ["went on elsewhere"]


def test_command_runs_once_with_the_details_of_a_state_change_even_across_a_restart(machine):
    keep = """on_blocked = 'echo "$SOT_PREVIOUS_STATE $SOT_STATE $SOT_SUMMARY" >>told'\n"""
    machine.write("../config/sot/tui.toml", keep)
    (one,) = start(machine, 1)
    one.type("blocked $(touch hurt)\r")
    until(lambda: logged(machine, "on_blocked"))
    machine.stop()
    machine.start()
    one.wait_for_state("blocked")
    one.type("blocked next?\r")
    until(lambda: "next?" in (machine.home / "told").read_text())
    told = [line.rpartition("blocked ")[2] for line in (machine.home / "told").read_text().splitlines()]
    assert told == ["$(touch hurt)", "next?"]


def test_hung_command_is_stopped_with_its_children(machine):
    machine.write("../config/sot/tui.toml", 'on_done = "sleep 987 & wait"\ncommand_secs = 1')
    start(machine, 1)
    until(lambda: logged(machine, "was stopped after 1 s"))
    until(lambda: not any("987" in processes.read_arguments_or_process_name(pid) for pid in machine.pids()))


def test_move_all_does_not_stop_an_agent_that_resumed_while_the_user_was_asked(machine, open_dashboard):
    machine.write(".claude-auth/work/settings.json", {})
    first, busy, last = start(machine, 3)
    for one in (first, busy, last):
        one.type(HIT)
        one.wait_for_state("limited")
    terminal = open_dashboard(120, 40)
    until(lambda: terminal.text().count("Limited") >= 3, terminal.text)
    terminal.press("U")
    terminal.wait_for_text("Account work")
    terminal.click("for all 3 agents")
    busy.type("continue\r")
    terminal.wait_for_text("1 working")
    terminal.press("C-s")
    first.wait_for_state("working")
    last.wait_for_state("working")
    assert len(list(machine.home.glob(".claude-auth/work/projects/p/*"))) == 2
