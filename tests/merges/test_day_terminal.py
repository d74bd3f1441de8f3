"""A day in a real terminal: three agents on one repository, from their start to the clean-up."""

import pytest

from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.support.programs import QUOTED_COMMAND
from tests.support.screens.mail_fixtures import read_inbox

pytestmark = pytest.mark.e2e

AGENT = r"""
report() { printf '\033]2;%s\007' "$1"; }
stty -echo; "$1" join; report ready; echo "set up with $(cat deps.o/env.o)"
while read -r line; do report busy; eval "$line"; report ready; done
"""


def test_every_commit_is_still_reachable_after_three_agents_are_reviewed_and_merged(
    project, machine, open_dashboard, comm_home
):
    def turn(name, command):
        mark = f"turn {len(made.read_text().split())} of {name} is over"
        rows[name].type(f"{command}; git add -A; git commit -qm '{name} works'; clear; echo {mark}\r")
        rows[name].wait_for_text(mark)
        rows[name].wait_for_state("idle")

    def select(name):
        terminal.press("g", *"j" * list(rows).index(name))
        terminal.until(lambda: any(one[:1] == "▌" and name in one[:38] for one in terminal.text().split("\n")), name)

    def mail(name):
        return until(lambda: read_inbox(comm_home, f"alpha-wt-{name}-box"))[-1]["msg"]

    def merged(name, how):
        terminal.wait_for_text(f"{how} wt/{name} into main. Removed its worktree and branch")
        terminal.wait_for_text_gone(f"alpha/{name}")
        del rows[name]

    made = machine.write("commits", "")
    rows = {}
    project.save(project.work, {".worktreeinclude": "env.o\n", "price.py": "RATE = 1\n"})
    project.write(project.work, {"env.o": "the key", ".git/hooks/post-commit": f"git rev-parse HEAD >>{made}\n"})
    (project.work / ".git/hooks/post-commit").chmod(0o755)
    for key, value in {"setup": "mkdir deps.o; cp env.o deps.o", "made": "deps.o", "check": "! git grep '<<<'"}.items():
        project.git("config", f"sot-tui.{key}", value)
    start = [str(machine.write("robin", AGENT)), COMMAND]
    table = f'program = "sh"\nstart = {start}\n[titles]\nworking = "^busy"\nidle = "^ready"\n'
    machine.write("../config/sot/agents/robin.toml", table)
    machine.write("../config/sot/tui.toml", 'on_leave = "never"\n')
    terminal = open_dashboard(120, 40)
    until(lambda: machine.ask("ping"))
    for name in ("cart", "docs", "tax"):
        started = machine.run_engine_command(
            "create_row", label="", root=str(project.work), agent="robin", worktree=name
        )
        rows[name] = AgentInRow(machine, started["row"])
        if name == "cart":
            rows[name].wait_for_text("[y/N]")
            rows[name].type("y\r")
        rows[name].wait_for_text("set up with the key")
    turn("cart", "echo 'RATE = 2' >price.py")
    turn("docs", "echo draft >guide; git add guide; git commit -qm draft; git reset -q HEAD~; echo final >guide")
    turn("tax", "echo 'RATE = 3' >price.py")
    terminal.press("G")  # the one that asked about the set-up stays on top until the cursor leaves it
    terminal.wait_for_text("3 to review")

    # The changes, a comment, and a second round that shows only what is new.
    select("cart")
    terminal.press("f")
    terminal.wait_for_text("RATE = 2")
    terminal.press("j", "c")
    terminal.wait_for_text("add comment")
    terminal.send("Please test this\r")
    terminal.wait_for_text("^s send")
    terminal.press("C-s")
    assert all(words in mail("cart") for words in ("price.py", "RATE = 2", "Please test this"))
    terminal.wait_for_text("2 of 3")  # sending opens the next task
    terminal.press("Escape")
    terminal.wait_for_text("To review")
    select("cart")
    turn("cart", f"{QUOTED_COMMAND} poll; echo 'assert RATE' >test.py")
    terminal.wait_for_text("3 to review")
    terminal.press("f")
    terminal.wait_for_text("assert RATE")
    assert not terminal.has_text("RATE = 2")
    terminal.press("M")
    terminal.wait_for_text("and ends alpha/cart")
    terminal.press("C-s")
    merged("cart", "Merged")

    # A squash, by mouse.
    select("docs")
    terminal.press("M")
    terminal.click("○ squash")
    terminal.wait_for_text("Yes, squash (y)")
    terminal.press("I")
    terminal.wait_for_text("refs/sot-tui/merged/wt/docs")
    terminal.click("Yes, squash", beside="Cancel")
    merged("docs", "Squashed")

    # A conflict goes back to its agent.
    select("tax")
    terminal.press("M")
    terminal.wait_for_text("Conflicts price.py")
    terminal.press("C-s", "r")
    terminal.wait_for_text("Sent the task to alpha/tax as a message")
    turn("tax", f"{mail('tax').split('`')[1]}; echo 'RATE = 5' >price.py")
    terminal.wait_for_text("1 to review")
    terminal.press("M")
    terminal.wait_for_text("Yes, merge (y)")
    terminal.press("Right", "Enter")
    merged("tax", "Merged")

    assert (project.git("branch"), project.git("status", "-s")) == ("* main\n", "")
    assert not list(project.tree("tax").parent.iterdir())
    assert project.git("show", "main:price.py", "main:guide", "main:test.py") == "RATE = 5\nfinal\nassert RATE\n"
    commits = set(made.read_text().split())
    assert len(commits) == 7  # with the squash
    assert commits <= set(project.git("rev-list", "--all").split())
