"""A planned task of real Claude Code goes from untested changes, through comments and a second turn, to a merge."""

import json

import pytest

from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.planned.night import Night, git
from tests.support.polling import until
from tests.system.live.fake_api import ToolCall

pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]

FILES = {
    "vat.sh": "vat=19\n",
    "refund.sh": "days=14\n",
    "tests/run.sh": ". tests/cases.sh\n",
    "tests/cases.sh": "",
    "job": "echo vat=20 >vat.sh; echo days=30 >refund.sh; echo 'grep -q 20 vat.sh' >>tests/cases.sh\n",
    "more": "echo 'grep -q 30 refund.sh' >>tests/cases.sh\n",
}


def test_untested_change_gets_a_test_and_lands(machine, subscribe, open_dashboard):
    night = Night(machine)
    claude = subscribe("claude", permissions={"defaultMode": "default", "allow": ["Bash(sh *)"]})
    commands = {"still pass without": "sh more", "Do it for us": "sh job"}
    claude.calls = {text: ToolCall("Bash", {"command": command}) for text, command in commands.items()}
    known = json.loads((machine.home / ".claude.json").read_text()) | {"hasSeenAutoDefaultNudge": True}
    machine.write(".claude.json", known | {"projects": {str(night.project): {"hasTrustDialogAccepted": True}}})
    (night.project / "tests").mkdir()
    for name, text in FILES.items():
        (night.project / name).write_text(text)
    git(night.project, "add", ".")
    git(night.project, "commit", "-qm", "Add the shop")
    question.save_answer(str(night.project), ProjectRecipe(check="sh -e tests/run.sh"), find_untested=True)
    machine.start()
    night.plan_list("- rates\n  Do it for us.\n", "--agent", "claude")

    window = open_dashboard(120, 40)
    window.wait_for_text("1 untested")
    window.press("f")
    window.wait_for_text("days=30")
    window.press("%")
    window.wait_for_text("Not sent yet (1)")
    window.press("C-s")

    def is_all_noticed():
        search = night.lines()["shop/rates"]["check"]["untested"]
        return search and not (search["running"] or search["changes"] or search["not_reached"])

    until(is_all_noticed, window.text)
    window.press("Escape")
    window.wait_for_text(" passed +")
    window.press("M")
    window.confirm_merge()
    until(lambda: "refund.sh" in (night.project / "tests/cases.sh").read_text(), window.text)
