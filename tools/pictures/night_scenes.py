"""Takes the dashboard to each picture of a night: the evening's plan, the morning's round and the landing."""

import os
import time

from sot_tui.engine.client import ConfirmedMergeRequest, UserConfirmedMergePlan, UserMergeOptions
from sot_tui.engine.merges.store import MergeJob, MergeJobFile
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.overview import quote_title
from tests.support.screens.fleets import NOW
from tests.support.screens.merge_scene import FAILING, PROMPT
from tests.support.screens.night import TASKS, Night
from tools.pictures.day_data import AGENT_TURNS, SampleData
from tools.pictures.day_scenes import show_agent_list
from tools.pictures.driver import DashboardDriver
from tools.pictures.evening_data import LIST_FILE
from tools.pictures.morning_data import DemoMorning, deliver_night_message
from tools.pictures.svg import Frame


async def show_plan(driver: DashboardDriver) -> None:
    """Name the list's file in the form for a new agent, and wait until the plan has checked its base."""
    await driver.pilot.press("n")
    await driver.wait_for_text("your usual permissions")
    await driver.pilot.press(*LIST_FILE, "ctrl+s")
    await driver.wait_for_text("which passes its check")


def store_merges(sample_data: SampleData) -> None:
    """Store a finished merge queue: three branches have landed, and one has failed its check."""
    jobs = []
    for number, name in enumerate(("docs", "parser", "billing", "mobile")):
        failed = name == "billing"
        branch = f"wt/{name}"
        title = AGENT_TURNS[name].title
        shown = UserConfirmedMergePlan(
            make_terminal_agent_id(name), name, f"/src/{name}", "/src/shop", branch, "1" * 40, "main"
        )
        state, text = (
            (MergeState.FAILED, "The check failed (exit 2)")
            if failed
            else (MergeState.MERGED, f"Merged {quote_title(title)} into main")
        )
        names = (shown.agent, name, branch, shown.target, shown.repository)
        progress = MergeQueueEntry(name, *names, "batch", state, text, NOW - 200 + 50 * number, has_fix_prompt=failed)
        progress = progress.replace(title=title)
        job = MergeJob(progress, ConfirmedMergeRequest(shown, UserMergeOptions("merge")), "the user")
        jobs.append(job.replace(output=FAILING, fix_prompt=PROMPT.replace("wt/ledger", branch)) if failed else job)
    MergeJobFile(sample_data.home.disk, os.environ).save(jobs)


async def show_merge_queue(driver: DashboardDriver) -> None:
    """Show the merge queue, with a failure selected and the prompt that its agent would get."""
    await show_agent_list(driver)
    await driver.wait_until(lambda: "L shows why" in driver.text, "the failure")
    await driver.pilot.press("L")
    await driver.wait_until(lambda: "> 1 failed" in driver.text, "the prompt")


def prepare_morning(sample_data: SampleData) -> None:
    os.environ["TZ"] = "XXX-11:19"  # where the frozen clock reads 07:45
    time.tzset()
    sample_data.scene = Night(TASKS[:6] + TASKS[12:16] + TASKS[18:])


async def show_morning(driver: DashboardDriver) -> None:
    await driver.wait_until(lambda: "To review" in driver.text, "the tasks")
    await driver.select_agent(make_terminal_agent_id("shop-wt-let-coupons"))
    await driver.wait_until(lambda: "Coupons now expire" in driver.text, "the result")


def prepare_demo_morning(sample_data: SampleData) -> None:
    prepare_morning(sample_data)
    sample_data.scene = DemoMorning()
    deliver_night_message(sample_data)


async def _select_first_result(driver: DashboardDriver) -> None:
    await driver.select_agent(make_terminal_agent_id("bakery-wt-coupons"))
    await driver.wait_for_text("You asked", "Please say so")


async def show_round(driver: DashboardDriver) -> None:
    """Show the page of a task that has passed."""
    await driver.wait_for_text("To review")
    await _select_first_result(driver)
    await driver.pilot.press("f")
    await driver.wait_for_text("VALID_DAYS = 30", "Please say so")


async def record_morning(driver: DashboardDriver) -> list[Frame]:
    """Read a night's tasks, accept those that passed, and plan their landing."""
    pilot = driver.pilot
    await driver.wait_for_text("To review")
    await _select_first_result(driver)
    frames = [driver.capture("In the morning, you see what has passed its check and what needs you.", 4)]

    await show_round(driver)
    frames.append(driver.capture("Press f to read each task on one page, and a to accept it.", 4))

    await pilot.press("a", "escape")
    for name, changed_line in (("receipt", "BREAD10"), ("delivery", ">= 3000")):
        await driver.wait_for_text("Accepted", "To review")
        await driver.select_agent(make_terminal_agent_id(f"bakery-wt-{name}"))
        await pilot.press("f")
        await driver.wait_for_text(changed_line)
        await pilot.press("a", "escape")
    await driver.wait_for_text("3 accepted")
    await _select_first_result(driver)
    await pilot.press("M")
    await driver.wait_for_text("land together")
    frames.append(driver.capture("Press M to land all that you accepted, after one more check.", 4))
    return frames
