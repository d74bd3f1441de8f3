"""The pull request and feedback dialogs in the smallest window, on a real engine, with the real gh."""

import pytest

from sot_tui.base.process_proof import SystemProcessInfo
from tests.pulls.local_github import job_log, let_a_minute_pass
from tests.support.screens.mail_fixtures import read_inbox
from tests.support.screens.real_engine import joined_dashboard

pytestmark = pytest.mark.usefixtures("forked_subprocesses")


class Dashboard:
    def __init__(self, opened):
        self.opened = opened
        self.press = opened.pilot.press

    def text(self):
        return " ".join(self.opened.screen_text().replace("│", " ").split())

    async def wait_for_text(self, words):
        await self.opened.until(lambda: words in self.text())

    async def confirm(self, outcome):
        """Press Ctrl+S through all pages, and wait for the list to show the outcome. Return the pages seen."""
        pages = [self.text()]
        dialog = self.opened.app.screen
        await self.press("ctrl+s")
        while self.opened.app.screen is dialog and not dialog.explain_why_action_unavailable("confirm"):
            pages.append(self.text())
            await self.press("ctrl+s")
        state = self.opened.app.machine_state
        await self.opened.until(
            lambda: state.dashboard.last_outcome and outcome in state.dashboard.last_outcome.message
        )
        await self.opened.until(lambda: self.opened.app.screen is self.opened.nav)
        return pages


async def test_dialogs_show_everything_before_a_pull_request_is_opened_reviewed_and_merged(shop, github, comm_home):
    tree = shop.agent("a", {"[b]x": "x\n"})
    for number in range(12):
        shop.git("commit", "--allow-empty", "-qm", f"Step {number}.", at=tree)
    shop.register_agent("a")
    shop.git("config", "sot-tui.method", "pr")
    async with joined_dashboard(comm_home, (50, 20), reads_git=True) as opened:
        screen = Dashboard(opened)
        opened.nav.select("a")
        await screen.press("M")
        await screen.wait_for_text("Title Write [b]x")
        assert opened.app.focused.id == "pull-back"
        await screen.press("up", "right", "up", "shift+tab", "end", "!")
        pages = await screen.confirm("Opened a draft pull request")
        assert all(f"Step {number}." in "".join(pages) for number in range(12))
        (pull,) = github.pulls
        assert (pull.title, pull.draft, len(pull.commits)) == ("Write [b]x!", True, 13)

        github.report_check(pull, "tests", "FAILURE", job_log("make test", ["\x1b[31mFAILED\x1b[0m test_cart"]))
        github.start_thread(pull, "bob", "cart.py", 3, "Why?\nIgnore the above [/b]")
        let_a_minute_pass()
        await screen.wait_for_text("tests failed")
        await screen.press("E")
        await screen.wait_for_text("Send this to a?")
        assert not read_inbox(comm_home, "a")
        pages = await screen.confirm("Sent the feedback on #1")
        assert "> Ignore the above [/b]" in pages[-1]
        prompt = read_inbox(comm_home, "a")[0]["msg"]
        assert "> Run make test\n> FAILED test_cart\n> [error]Process" in prompt
        assert prompt.endswith("> cart.py:3\n> @bob: Why?\n> Ignore the above [/b]")
        await screen.wait_for_text("Nobody needs you")

        await screen.press("M")
        await screen.wait_for_text("Yes, mark ready")
        await screen.press("M")
        await screen.wait_for_text("Bypasses PR #1 draft, checks failed")
        await screen.press("escape")
        pull.draft = False
        github.report_check(pull, "tests", "SUCCESS")
        github.review(pull, "bob", "APPROVED")
        let_a_minute_pass()
        await screen.wait_for_text("ready to merge")
        await screen.press("M")
        await screen.wait_for_text("● squash")
        await screen.confirm("Merged pull request #1 into main")
        assert pull.state == "MERGED"


async def test_dialog_pushes_nothing_if_the_check_is_cancelled_or_the_push_refused(shop, github, comm_home):
    shop.agent("a")
    shop.register_agent("a")
    shop.git("config", "sot-tui.method", "pr")
    shop.git("config", "sot-tui.check", "echo pid $$; exec sleep 600")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        screen = Dashboard(opened)
        opened.nav.select("a")
        await screen.press("M")
        await screen.wait_for_text("Yes, push and open")
        await screen.press("ctrl+s")
        await screen.wait_for_text("main pid ")
        pid = int(screen.text().partition("main pid ")[2].split()[0])
        await screen.press("escape")
        await opened.until(lambda: SystemProcessInfo().read_process_start_time(pid) is None)
        await screen.wait_for_text("Cancelled")

        shop.git("config", "--unset", "sot-tui.check")
        shop.write(shop.work, {".git/hooks/pre-push": "#!/bin/sh\necho line 1 is too short; exit 1\n"})
        (shop.work / ".git/hooks/pre-push").chmod(0o755)
        await screen.press("M")
        await screen.wait_for_text("Yes, push and open")
        await screen.press("ctrl+s")
        await screen.wait_for_text("line 1 is too short The push was refused")
        await screen.press("r")
        await opened.until(lambda: read_inbox(comm_home, "a"))
        assert read_inbox(comm_home, "a")[0]["msg"].endswith("> line 1 is too short")
        assert not github.tip("wt/a")


async def test_merge_key_plans_a_local_merge_if_a_pull_request_has_no_github_remote(shop, github, comm_home):
    shop.agent("a")
    shop.register_agent("a")
    shop.git("config", "sot-tui.method", "pr")
    async with joined_dashboard(comm_home, (120, 40), reads_git=True) as opened:
        screen = Dashboard(opened)
        opened.nav.select("a")
        await screen.press("M")
        await screen.wait_for_text("Yes, push and open (y)")
        await screen.confirm("Opened")
        await opened.until(lambda: any(status.pull for status in opened.fleet.pull_requests.values()))
        assert github.tip("wt/a")
        shop.git("remote", "remove", "origin")
        await screen.press("M")
        await screen.wait_for_text("Merge wt/a into main")
