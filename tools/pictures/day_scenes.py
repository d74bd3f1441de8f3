"""Takes the dashboard to each picture of the working day."""

from textual import events

from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.screens.dialogs.recover import LockRecoveryDialog
from sot_tui.screens.widgets.status_message import MESSAGE_SECS
from tools.pictures.driver import DashboardDriver
from tools.pictures.svg import Frame

DRAFT = "Also say in the cart when a coupon has expired"


async def show_agent_list(driver: DashboardDriver) -> None:
    """Show the agent list, with the first asking agent selected and its terminal beside it."""
    await driver.wait_until(lambda: "1 2 3 answer" in driver.text, "the question")


async def show_typing(driver: DashboardDriver) -> None:
    """Type to a working agent, beside the list in which another one asks."""
    await driver.select_agent(make_terminal_agent_id("shop"))
    await driver.wait_for_text("is_valid")
    await driver.pilot.press("enter")
    await _type_draft(driver)


async def show_side_by_side(driver: DashboardDriver) -> None:
    """Show two working agents, and type to one of them."""
    for name in ("billing", "shop"):
        await driver.select_agent(make_terminal_agent_id(name))
        await driver.pilot.press("plus")
    await driver.wait_for_text("2 marked:")
    driver.sample_data.clock.advance(MESSAGE_SECS)
    await driver.select_agent(make_terminal_agent_id("shop"))
    await driver.pilot.press("w")
    await driver.wait_for_text("is_valid", "by_rate")
    await driver.pilot.press("enter")
    await _type_draft(driver)


async def _type_draft(driver: DashboardDriver) -> None:
    await driver.wait_for_text("F12")
    for key in DRAFT:  # the pilot would wait for the whole dashboard after each
        driver.pilot.app.post_message(events.Key("space" if key == " " else key, key))
    await driver.wait_for_text(DRAFT)


async def show_lock_recovery(driver: DashboardDriver) -> None:
    """Show the dialog for a registry lock whose holder has died, with the evidence and what will happen."""
    await show_agent_list(driver)
    driver.sample_data.create_stale_lock(12)
    await driver.wait_until(lambda: driver.engine.fleet.lock.is_stuck, "the banner")
    await driver.pilot.press("ctrl+r")
    await driver.wait_until(lambda: isinstance(driver.pilot.app.screen, LockRecoveryDialog), "the dialog")


async def record_list(driver: DashboardDriver) -> list[Frame]:
    """Watch the list, and clear a finished turn."""
    await show_agent_list(driver)
    frames = [driver.capture("One list shows who needs you, beside the selected agent's live terminal.", 4)]

    await driver.click_text("Broken links")
    await driver.wait_for_text("as seen", "none broken")
    await driver.wait_until(lambda: not driver.shows("1 finished"), "the new count")
    frames.append(driver.capture("A click on a finished agent marks its turn as seen.", 3))
    return frames
