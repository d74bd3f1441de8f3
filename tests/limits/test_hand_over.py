"""Hand-overs with a real daemon and real terminals, whose agents are scripts that draw like Claude Code."""

import json
import os
import signal

import pytest

from sot_tui.engine.limits import successors
from tests.limits.dying_daemon import start_dying_daemon
from tests.planned.short_waits import NO_PLUGIN
from tests.reviews.repos import commit
from tests.support.machine import machine
from tests.support.polling import until

__all__ = ["machine"]
pytestmark = [pytest.mark.e2e, NO_PLUGIN]

AGENT = r"""#!/bin/bash
while [ $# -gt 0 ] && [ "$1" != --session-id ] && [ "$1" != --resume ]; do shift; done
[ $# = 0 ] && exit
[ "$1" = --session-id ] && [ -e ~/on-new ] && . ~/on-new
for pid in $(cut -d' ' -f1 ~/starts); do kill -0 "$pid" && touch ~/overlap; done 2>/dev/null
echo "$$ $1 $2" >>~/starts
talk=~/.claude/projects/p/$2.jsonl; mkdir -p "${talk%/*}"; touch "$talk"
printf '\e[?1049h'  # so that a resize cuts its rules, and does not wrap them
show() {
  rule=$(printf '─%.0s' $(seq "$(tput cols)"))
  printf '\e[2J\e[H%s\n\n%s\e[2;1H' "$rule" "$rule"
  printf '\e]7501;app=claude-code:state=%s\a' "$1"
}
show idle
while read -erp $'❯\u00a0' prompt; do
  echo "{\"type\":\"user\",\"message\":{\"role\":\"user\",\"content\":\"$prompt\"}}" >>"$talk"
  echo "$2 $prompt" >>~/prompts
  if [ "$prompt" = toil ]; then show working; else show done; fi
done
"""


def read_words(machine, name):
    return [line.split(" ", 2) for line in (machine.home / name).read_text().splitlines()]


def read_state(machine, name):
    return json.loads((machine.folder / "state/sot/tui" / name).read_text())


def queued(machine):
    return [
        prompt["text"]
        for queue in read_state(machine, "prompts.json")["queues"].values()
        for prompt in queue["prompts"]
    ]


def running(machine):
    """Return how each running agent was started, and its conversation."""
    assert not (machine.home / "overlap").exists()
    return [start[1:] for start in read_words(machine, "starts") if int(start[0]) in machine.pids()]


def start_busy_agent(machine):
    """Return an agent that works, with two prompts queued, and its conversation."""
    machine.write(".local/bin/claude", AGENT).chmod(0o755)
    agent = machine.start_row("claude")
    agent.wait_for_state("idle")
    agent.type("toil\r")
    agent.wait_for_state("working")
    for text in ("one", "two"):
        assert machine.run_engine_command("send_prompt", to=f"row:{agent.id}", text=text)["good"]
    return agent, running(machine)[0][1]


def hand_over(agent, *, dies=False):
    machine = agent.machine
    machine.ask("tui.do", command="hand_over", fields={"row": agent.id, "agent": "claude", "prompt": "onward"})
    if dies:
        assert until(machine.daemon.poll, agent.text) == -signal.SIGKILL
        machine.stop()
        machine.start()


def wait_until_over(agent):
    until(lambda: not read_state(agent.machine, "hand-overs.json")["rows"], agent.text)


def assert_successor_got_everything(agent, first):
    machine = agent.machine
    wait_until_over(agent)
    until(lambda: not queued(machine) and len(read_words(machine, "prompts")) >= 4, agent.line)
    ((_, second),) = running(machine)
    assert second != first
    assert read_words(machine, "prompts") == [[first, "toil"], [second, "onward"], [second, "one"], [second, "two"]]


def assert_first_is_back(agent, first):
    wait_until_over(agent)
    assert until(lambda: running(agent.machine)) == [["--resume", first]]
    assert queued(agent.machine) == ["one", "two"]
    assert agent.line()["queue"]["paused"] == "the hand-over failed"
    assert [draft["text"] for draft in agent.machine.run_engine_command("load_drafts")["drafts"]] == ["onward"]


def test_successor_keeps_the_first_agents_provider_and_gets_no_answer_about_a_denied_file(machine, monkeypatch):
    monkeypatch.setenv("GATEWAY", "company")
    agent, first = start_busy_agent(machine)
    machine.write("on-new", 'echo "$GATEWAY" >~/gateway')
    machine.write(".claude/settings.json", {"permissions": {"deny": ["Read(.env)"]}})
    (machine.project / ".env").write_text("KEY=made-up")
    call = {"type": "tool_use", "id": "1", "name": "Bash", "input": {"command": "cat .env"}}
    with (machine.home / f".claude/projects/p/{first}.jsonl").open("a") as log:
        for block in (call, {"type": "text", "text": "The key is made-up"}):
            print(json.dumps({"type": "assistant", "message": {"role": "assistant", "content": [block]}}), file=log)
    monkeypatch.delenv("GATEWAY")
    machine.stop()
    machine.start()
    until(lambda: agent.text().strip())
    hand_over(agent)
    assert_successor_got_everything(agent, first)
    notes = "".join(path.read_text() for path in machine.folder.glob("state/sot/workspaces/*/hand-over/*.md"))
    assert ("answers are left out" in notes, "toil" in notes, "made-up" in notes) == (True, True, False)
    assert (machine.home / "gateway").read_text() == "company\n"


def thorough(*points):
    return [pytest.param(point, marks=[pytest.mark.torture, pytest.mark.daemon]) for point in points]


@pytest.mark.parametrize(
    "point",
    [
        pytest.param("row.replaced", marks=pytest.mark.stress),
        "hand-over.before-done",
        *thorough(
            *(
                f"hand-over.{step}"
                for step in [
                    "stopping",
                    "before-starting",
                    "starting",
                    "before-prompting",
                    "prompting",
                    "queued",
                    "done",
                ]
            )
        ),
    ],
)
def test_one_successor_gets_each_prompt_once_if_the_engine_is_killed_in_a_hand_over(machine, shortened_waits, point):
    start_dying_daemon(machine, point, shortened_waits)
    agent, first = start_busy_agent(machine)
    hand_over(agent, dies=True)
    assert_successor_got_everything(agent, first)


@pytest.mark.parametrize(
    "point", ["hand-over.returning", *thorough("hand-over.before-returning", "hand-over.before-done")]
)
def test_first_agent_resumes_if_both_the_successor_and_the_engine_are_killed(machine, shortened_waits, point):
    start_dying_daemon(machine, point, shortened_waits)
    agent, first = start_busy_agent(machine)
    machine.write("on-new", "kill -9 $$")
    hand_over(agent, dies=True)
    assert_first_is_back(agent, first)


def test_successor_restarts_and_inherits_the_changes_if_its_terminal_is_killed(machine):
    commit(machine.project, cart="1\n")
    agent, first = start_busy_agent(machine)
    (machine.project / "tax.py").write_text("1\n")
    machine.write("on-new", "rm ~/on-new; echo $PPID >~/capsule.new; mv ~/capsule.new ~/capsule; exec sleep 600")
    hand_over(agent)
    until(lambda: (machine.home / "capsule").exists() and "onward" in queued(machine))
    capsule = int((machine.home / "capsule").read_text())
    assert capsule in machine.pids()
    os.kill(capsule, signal.SIGKILL)
    assert_successor_got_everything(agent, first)
    assert "tax.py" in machine.run("changes", "Api")
    (notes,) = machine.folder.glob("state/**/hand-over/*.md")
    assert all(text in notes.read_text() for text in ("## The task\n\n> toil", "- tax.py (added)"))


@pytest.mark.stress
@pytest.mark.shorten(successors, START_SECS=1)
def test_first_agent_resumes_if_the_successor_hangs(machine):
    agent, first = start_busy_agent(machine)
    machine.write("on-new", "exec sleep 600")
    hand_over(agent)
    assert_first_is_back(agent, first)


def test_hand_over_starts_nothing_if_it_is_refused_or_the_user_ends_it(machine):
    agent, first = start_busy_agent(machine)

    def refusal(**fields):
        return machine.run_engine_command("hand_over", **{"row": agent.id, "agent": "claude", **fields})["sentence"]

    assert "not installed" in refusal(agent="none")
    assert "gone" in refusal(row="x")
    assert "empty" in refusal(prompt=" ")
    assert "restarted" in refusal(notes="/elsewhere")
    assert running(machine) == [["--session-id", first]]
    machine.write("on-new", "exec sleep 600")
    hand_over(agent)
    assert "already" in refusal()
    until(lambda: "onward" in queued(machine))
    assert machine.run_engine_command("end_row", row=agent.id, remove=False)["good"]
    wait_until_over(agent)
    assert agent.line()["state"] in {"ended", "interrupted"}
    assert not running(machine)
    agent.restart()
    assert_first_is_back(agent, first)
