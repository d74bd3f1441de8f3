"""Real agents with a subscription at the stand-in API: their figures, their limit, and going on after it."""

import json
import time

import pytest

from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.system.live.fake_api import REPLY

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]

OWN = {"type": "command", "command": r"""printf '\033[35m%s\033[0m' "it's $(grep -c session_id) é" """, "padding": 3}


def used(one):
    return [window["used_percent"] for window in (one.line()["usage"] or {}).get("windows", [])]


def stop(one, api):
    api.plan.used = 100
    one.submit_prompt("paint the fence")
    one.wait_for_state("limited", "limited until", limited_until=time.strftime("%FT%TZ", time.gmtime(api.plan.resets)))


@pytest.mark.parametrize(("agent", "place"), [("claude", "row"), ("codex", "row"), ("codex", "terminal")])
def test_agent_that_meets_its_limit_is_shown_as_limited_and_continued(machine, subscribe, agent, place):
    api = subscribe(agent, statusLine=OWN)
    machine.start()
    one = machine.start_row(agent) if place == "row" else machine.start_in_tmux("codex --no-daemon")
    one.wait_for_state("idle")
    one.submit_prompt("hello")
    one.wait_for_state("done")
    one.wait_for_text("\n     it's 1 é" if agent == "claude" else REPLY)
    until(lambda: used(one) == [61, 20] and one.line()["usage"]["model"], one.line)
    stop(one, api)
    until(lambda: machine.ask("tui.fleet")["counts"]["limited"])
    assert not machine.run_engine_command("continue_limited")["good"]
    api.plan.used = 5
    replies = one.text().count(REPLY)
    assert machine.run_engine_command("continue_limited", early=True) == {
        "good": True,
        "sentence": "Told 1 agent to continue",
    }
    until(lambda: one.text().count(REPLY) > replies and one.line()["state"] in {"idle", "done"}, one.text)


def test_claude_with_its_limit_dialog_open_is_shown_as_limited_and_continued(machine, subscribe, topic):
    api = subscribe("claude", autoContinueAtUsageLimit=False)
    one = machine.start_row("claude")
    one.wait_for_state("idle")
    stop(one, api)
    one.wait_for_text("limit to reset")
    until(lambda: one.wait_for_state("limited")["age_s"] > 15)  # its hook would have pushed a dialog by now
    assert len(until(lambda: [push for push in topic.requests if push.body != REPLY])) == 1
    api.plan.used = 5
    until(lambda: machine.run_engine_command("continue_limited", early=True)["good"], one.text)
    one.wait_for_state("done")


def test_claude_outside_a_row_keeps_its_status_line_and_its_limit_is_known(machine, subscribe):
    api = subscribe("claude", statusLine=OWN)
    lines = []
    for installs in (False, True):
        if installs:
            machine.run("hooks", "install", "--usage")
        one = machine.start_in_tmux("claude")
        one.wait_for_text("it's 1 é")
        lines += [line for line in one.tmux("capture-pane", "-pe").splitlines() if "it's" in line]
        if not installs:
            one.tmux("kill-server")
    assert lines[0] == lines[1]
    stop(one, api)
    until(lambda: used(one) == [100, 20], one.line)


def test_claude_continues_its_conversation_after_a_move_to_another_account(machine, subscribe, open_dashboard):
    api = subscribe("claude")
    one = machine.start_row("claude")
    one.wait_for_state("idle")
    one.submit_prompt("hello")
    first = one.wait_for_state("done")["session"]["session_id"]
    one.submit_prompt("/clear")
    until(lambda: one.line()["session"]["session_id"] != first, one.text)
    stop(one, api)
    until(lambda: used(one) == [100, 20], one.line)
    talk = one.line()["session"]["session_id"]
    api.plan.used = 5
    terminal = open_dashboard(120, 40)
    for words, keys in (
        ("U hand over", ["U"]),
        ("default (now)", ["C-s"]),
    ):
        terminal.wait_for_text(words)
        terminal.press(*keys)
    one.wait_for_text("❯ continue")
    one.wait_for_state("done")
    assert api.count_in_last_turn("paint the fence")
    (file,) = machine.home.glob(f".claude-auth/work/projects/*/{talk}.jsonl")
    until(lambda: '"content":"continue"' in file.read_text())


def test_twenty_agents_at_the_limit_give_one_need_and_one_push_and_all_continue(machine, subscribe, topic):
    api = subscribe("claude", autoContinueAtUsageLimit=False)
    rows = []
    known = json.loads((machine.home / ".claude.json").read_text())
    known["projects"] = {f"{machine.folder}/p{number}": {"hasTrustDialogAccepted": True} for number in range(20)}
    machine.write(".claude.json", known)
    machine.start()
    for root in known["projects"]:
        (machine.folder / root).mkdir()
        rows.append(
            AgentInRow(machine, machine.run_engine_command("create_row", label="", root=root, agent="claude")["row"])
        )
        rows[-1].wait_for_state("idle")
    api.replies_allowed.clear()
    for one in rows:
        one.submit_prompt("paint the fence")
        one.wait_for_state("working")
    api.plan.used = 100
    api.plan.resets = int(time.time()) + 90
    api.replies_allowed.set()
    for one in rows:
        one.wait_for_state("limited")
    assert [need["kind"] for need in machine.list_json()["needs_you"]] == ["limited"]
    until(lambda: time.time() > api.plan.resets - 40)
    rows[0].wait_for_state("limited", "can continue")
    said = machine.run_engine_command("continue_limited")
    assert said["good"], said
    for one in rows:
        one.wait_for_state("done")
    assert len([push for push in topic.requests if push.body != REPLY]) == 1
