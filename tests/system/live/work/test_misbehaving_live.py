"""A night with real agents that misbehave, and no dashboard."""

import re

import pytest

from tests.planned.night import Night, git
from tests.support.polling import until
from tests.system.live.fake_api import ToolCall
from tests.system.live.work.test_night_live import prepare

pytestmark = [pytest.mark.live, pytest.mark.timeout(1500)]

JOB = """name=${PWD##*-wt-}
case $name in
  idles*) exit ;;
  deletes*) rm test_total.sh ;;
  loops*) while :; do sleep 1; done ;;
  strays*) echo mine >"$(git rev-parse --git-common-dir)/../stray" ;;
esac
echo work >$name
"""
QUESTION = "Should refunds go through Northpay or Southpay?"
STOCK = [f"stock{number} by touch stocked" for number in range(6)]


@pytest.fixture
def night(machine, subscribe):
    made = Night(machine)
    made.projects, made.apis = prepare(made, subscribe, ("", ""))
    for api, project in zip(made.apis, made.projects.values(), strict=True):
        api.calls = dict.fromkeys(("idles", "deletes", "loops", "strays", "ponders", "works"), api.calls["continue"])
        api.replies['"ponders'] = f"I added the model.\n\nThe notes name two providers. {QUESTION}"
        api.replies['"idles'] = "SITREP: Nothing needs to change."
        (project / "job").write_text(JOB)
        (project / "test_total.sh").write_text("true\n")
        git(project, "add", ".")
        git(project, "commit", "-qm", "Add a test")
    claude = made.apis[0]
    claude.calls["stock"] = ToolCall("Bash", {"command": "touch stocked"})
    claude.calls["hangs"] = ToolCall("Bash", {"command": "sh job", "run_in_background": True})
    return made


def read_verdicts(night):
    lines = {name.partition("/")[2]: line for name, line in night.lines().items() if "/" in name}
    states = night.states()
    return {name: (line.get("check") or {}).get("held") or states.get(name) for name, line in lines.items()}


def test_only_a_finished_task_passes_and_starts_its_follower(night, open_dashboard):
    night.plan_list("- deletes\n  - never\n- works", "--nested", "followers")  # no daemon runs yet
    night.plan_list("- ponders\n- idles", "--agent", "codex", project=night.projects["codex"])
    expected = {"deletes": "removed tests", "never": "held: shop/deletes removed tests", "works": "passed"}
    expected |= {"ponders": "asks a question", "idles": "no_changes"}
    until(lambda: read_verdicts(night) == expected, lambda: read_verdicts(night), secs=240)
    window = open_dashboard(120, 40)
    window.wait_for_text("need you  2 to review")
    window.wait_for_text("Northpay")
    for line in ("◆ .*ponders", "✓ .*idles", "■ .*deletes", "✓ .*works"):
        window.until(lambda line=line: re.search(line, window.text()), line)


def test_codex_task_passes_with_a_leftover_command_only_if_that_is_a_server(night):
    server = "python3 -m http.server --bind 127.0.0.1 0"
    for name, command in {"hangs": "sleep 600", "serves": server}.items():
        night.apis[1].calls[name] = ToolCall("exec_command", {"cmd": f"sh job; {command}", "yield_time_ms": 3000})
    night.plan_list("- hangs\n- serves", "--agent", "codex", project=night.projects["codex"])
    expected = {"hangs": "left a command running", "serves": "passed"}
    until(lambda: read_verdicts(night) == expected, lambda: (read_verdicts(night), night.lines()), secs=100)


def test_night_of_every_kind_of_trouble(night, open_dashboard):
    night.allow(3)
    night.plan_list("- loops\n- loops2 hangs", "--time-limit", "1m")
    night.plan_list("\n".join(f"- {one}" for one in (*STOCK, "ponders", "idles", "deletes", "works")))
    night.plan_list(
        "- loopsb\n- pondersb\n- strays\n- worksb",
        "--agent",
        "codex",
        "--time-limit",
        "1m",
        project=night.projects["codex"],
    )
    expected = {"ponders": "asks a question", "idles": "no_changes", "deletes": "removed tests"}
    expected |= {"pondersb": "asks a question", "works": "passed", "worksb": "passed", "strays": "passed"}

    def is_over():
        verdicts = read_verdicts(night)
        return verdicts.items() >= expected.items() and "working" not in verdicts.values()

    until(is_over, lambda: read_verdicts(night), secs=600)
    stock = [verdict for name, verdict in read_verdicts(night).items() if name.startswith("stock")]
    asking = stock.count("blocked")
    assert 2 <= asking <= 4
    assert stock.count(f"held: {asking} tasks like it wait for a permission") == 6 - asking
    assert night.lines()["blog/strays"]["check"]["main_checkout_changes"] == ["stray"]
    window = open_dashboard(160, 60)
    window.wait_for_text("need you")
    window.press("W")
    window.wait_for_text(f"3 passed, {asking + 2} ask")


def test_identical_requests_are_allowed_together_and_go_on_in_turn(night, open_dashboard):
    night.allow(3)
    night.apis[0].calls["stock"] = ToolCall("Bash", {"command": "touch stocked; sh ~/gate"})
    night.plan_list("- stocka\n- stockb\n- stockc")
    night.wait_for(stocka="blocked", stockb="blocked", stockc="blocked")
    night.allow(1)
    window = open_dashboard(120, 40)
    window.wait_for_text("^y allow all")
    window.press("C-y")
    window.wait_for_text("Allow this once for 3 tasks?")
    window.press("y")
    window.until(lambda: window.text().count("Allowed, and waits") >= 2, "two wait for a place")
    until(lambda: sorted(night.states().values()) == ["blocked", "blocked", "working"], night.describe)
    assert len(list(night.tree("stocka").parent.glob("*/stocked"))) <= 1
    night.machine.write("go", "")
    until(lambda: set(night.states().values()) == {"passed"}, night.describe, secs=240)
