"""Every step of the README works in the demo, whatever the user has tried before it."""

import shlex
import subprocess
import sys
import time

import pytest

from sot_tui.screens.dialogs.yes_no import REACTION_SECS
from tests.support.e2e.terminal import Terminal
from tests.system.e2e.test_demo import DEADLINE_SECS, DEMO, OVER, folders_of, processes_of, wait_for_demo

pytestmark = pytest.mark.e2e


class Reader:
    """Follows the README in an open demo. Each step begins and ends in the list."""

    def __init__(self, terminal):
        self.terminal = terminal
        self.see("? help")
        (self.folder,) = folders_of(terminal.dashboard_pid())

    def see(self, *texts):
        self.terminal.until(lambda: all(map(self.terminal.has_text, texts)), str(texts), DEADLINE_SECS)

    def read_events(self):
        return (self.folder / "state/sot/tui/events.log").read_text()

    def see_no(self, text):
        self.terminal.until(lambda: not self.terminal.has_text(text), f"the end of {text}", DEADLINE_SECS)

    def show_only(self, words, *texts):
        self.terminal.press("/", "C-e", "C-u", *words, "Enter")
        self.see(f"Filter {words}", *texts)

    def select(self, words, title):
        """Select the first line that matches, by a move of the user's own."""
        self.show_only(words, title)
        self.terminal.press("G", "g")

    def agree(self):
        self.see("(y)")
        time.sleep(2 * REACTION_SECS)
        self.terminal.press("y")

    def leave(self, text):
        """Go back with Esc from the screen or box that shows `text`."""
        self.terminal.press("Escape")
        self.see_no(text)

    def watch_the_review(self):
        """It ends before the first key is pressed."""
        self.see("Codex found a lost cent. It is fixed.")
        events = self.read_events()
        assert "wake @shop-box: told it by its server" in events
        assert events.count("woke @shop-wt-rounding-box") == 2
        self.select("shop", "The fix is right.")
        self.terminal.press("m")
        self.see("threads")
        self.terminal.click_line("Codex in shop, Claude", then="Codex in shop answers")
        self.see("That loses a cent", "Is it right now?", "The shares always add up")
        self.leave("threads")
        assert "sum(shares)" in (self.folder / "home/src/worktrees/shop-wt-rounding/cart.py").read_text()

    def answer_a_question(self):
        self.select("infra", "approve Bash: rm -r build")
        self.terminal.answer("rm -r build", "3")
        self.see("Not run, as you asked")

    def clear_a_finished_agent(self):
        self.show_only("docs", "Every link works again")
        self.terminal.click_line("Every link works again", then="Marked “Broken links” as seen")

    def read_and_reply_to_mail(self):
        self.select("mobile", "Release main or next?")
        self.terminal.press("m")
        self.see("threads", "Coupons now expire")
        # The threads can move under the click, as the first one is marked as read.
        self.terminal.click_line("You, Claude Code · Next release", then="to Claude Code · Next release")
        self.see("Only next has the new map")
        # A question that has only just appeared takes no key.
        self.terminal.until(lambda: self.terminal.has_text("You answer") or self.terminal.press("2"), "it is answered")
        self.see("Got it: next")
        assert not self.terminal.has_text("has not read this yet")
        self.terminal.press("r")
        self.see("^s send")
        self.terminal.press(*"today", "C-s")
        self.see("Got it: today")
        self.leave("^s send")
        self.leave("threads")

    def recover_the_dead_lock(self):
        def has_cleared_it():
            self.see("^r clears it")
            self.terminal.press("C-r")
            time.sleep(2 * REACTION_SECS)
            if self.terminal.has_text("Clear the dead lock") and self.terminal.has_text("dead: same boot"):
                self.terminal.press("y")
                self.see_no("Clear the dead lock")
                self.see_no("Checking again")
            # On a slow machine, an agent that is still starting can clear it first. It then comes back.
            if self.terminal.has_text("Address book lock"):
                self.leave("Address book lock")
            return "cleared registry lock" in (self.folder / "state/sot/tui/events.log").read_text()

        self.terminal.until(has_cleared_it, "the user has cleared the lock", DEADLINE_SECS)
        self.see("The lock was cleared by you")

    def start_and_work_with_an_agent(self):
        self.select("parser", "Faster parser")
        self.terminal.press("n")
        self.see("Start an agent in parser", "in a new worktree")
        self.terminal.press(*"Add a footer", "C-s")
        self.see("I only wrote that into NOTES-parser-wt-add-footer.md")
        self.terminal.press("r", *"Make it grey", "Enter")
        self.see("> Make it grey")
        self.terminal.press("Enter")
        self.see("F12")
        self.terminal.press(*"a draft")
        self.see("❯ a draft")
        self.terminal.press("F12", "!")
        self.see("$ shell in parser/add-footer")
        self.terminal.press(*"echo $((6 * 7))th", "Enter")
        self.see("42th")
        self.terminal.press("F12", "-")
        self.terminal.press(*" goes on")
        self.see("❯ a draft goes on")
        self.terminal.press("F12")
        self.leave("42th")

    def leave_a_list(self):
        self.select("website", "New prices")
        self.terminal.press("n")
        self.see("Start an agent in website")
        self.terminal.press(*"TODO.md", "C-s")
        self.see("Plan 2 tasks in website?", "Log how long each step takes")
        assert not self.terminal.has_text("whether you trust")
        self.agree()
        self.select("Say in the README", "NOTES-website-wt-say")
        self.select("Log how long", "NOTES-website-wt-log")

    def land_the_night(self):
        self.show_only("bakery")
        self.terminal.until(lambda: self.terminal.text().count(" passed ") >= 3, "three tasks pass", DEADLINE_SECS)
        self.see("two old price lists", "FAIL: test_half_a_cent")
        self.terminal.press("g", "f")
        self.see("Should I remove both?", "1 of 5")
        self.terminal.press("Space")
        self.see("test_half_a_cent_is_rounded_up", "2 of 5")
        self.terminal.press("Space")
        for position in (3, 4, 5):  # their order is that in which they finished
            self.see(f"{position} of 5", "unittest.TestCase")
            if not self.terminal.has_text("test_delivery.py"):
                self.see("Messages", "Please say so")
            assert not self.terminal.has_text("no report")
            self.terminal.press("a")
        self.see("3 tasks to merge")
        self.terminal.press("M")
        self.see("3 land together", "(y)")
        self.terminal.until(lambda: not self.terminal.has_text("(y)") or self.terminal.press("y"), "it is confirmed")
        self.see("3 merged")
        self.see_no("Merge queue")
        project = self.folder / "home/src/bakery"
        tests = subprocess.run([sys.executable, "-m", "unittest"], cwd=project, capture_output=True, check=True)
        assert b"Ran 6 tests" in tests.stderr


STEPS = (
    Reader.answer_a_question,
    Reader.clear_a_finished_agent,
    Reader.read_and_reply_to_mail,
    Reader.recover_the_dead_lock,
    Reader.start_and_work_with_an_agent,
    Reader.leave_a_list,
    Reader.land_the_night,
)


def follow(steps, folder):
    terminal = Terminal(folder, 160, 50, shlex.quote(DEMO), env="DEMO_STEP_SECS=0")
    try:
        reader = Reader(terminal)
        reader.watch_the_review()
        try:
            for step in steps:
                step(reader)
        except AssertionError as error:
            error.add_note(reader.read_events())  # the screen may not show why a task has stopped
            raise
        terminal.press("q")
        reader.see(OVER, "ended with 0")
        assert terminal.text().split() == f"{OVER} ended with 0".split()
        assert not reader.folder.exists()
        wait_for_demo(lambda: not processes_of(reader.folder), "its processes are gone")
    finally:
        terminal.close()


def test_readme_can_be_followed_from_top_to_bottom(comm_home):
    follow(STEPS, comm_home.parent)


def test_readme_can_be_followed_from_bottom_to_top(comm_home):
    follow(reversed(STEPS), comm_home.parent)
