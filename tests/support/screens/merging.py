"""Short cuts to the merge dialog of several tasks, for tests that are not about reviewing them."""

from sot_tui.screens.list import accepted
from sot_tui.screens.merges.opening import open_merge_dialog
from sot_tui.screens.reviews.status_text import find_git_status


async def accept_tasks(opened, *keys):
    """Accept each task as `a` does on its page, once git has read its folder."""
    state = opened.app.machine_state
    for key in keys:

        def find_work(key=key):
            line = state.find_agent_list_entry(key)
            return find_git_status(state.fleet, line) if line and line.has_result else None

        await opened.until(find_work, f"the work of {key}")
        accepted.accept(state, state.find_agent_list_entry(key), find_work())


async def plan_together(opened, keys):
    """Open the dialog that `M` opens for several accepted tasks."""
    state = opened.app.machine_state
    await opened.until(lambda: all(map(state.find_agent_list_entry, keys)), "the agents are listed")
    open_merge_dialog(opened.app, state, [state.find_agent_list_entry(key) for key in keys])
    await opened.pilot.pause()
