"""What the main screen says while it has no agents: how to begin, and what will appear."""

import os
import re

from textual.content import Content

from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.machines.outage import describe_machines_with_stale_data
lazy from sot_tui.screens.window_state import MachineState

_TASK_FILE = re.compile(r"TODO|(?i:(todo|tasks|plan|backlog)\.(md|txt))")
_HOW_TO_BEGIN = """\
[b]Start an agent[/]  Press [b]$new[/] and type its task.
[b]Leave a list[/]    Press [b]$new[/] and $list.
[b]Land the work[/]   [b]$review[/] shows each checked result, and [b]$merge[/] merges what you accept.
[b]Open a shell[/]    Press [b]$shell[/], for example to run a dev server."""
_WHAT_APPEARS = "Agents appear here, also from other terminals. Those that need you come first."


def format_empty_list_text(machine_state: MachineState) -> Content:
    machine = machine_state.dashboard.get_machine(None)
    fleet = machine.fleet
    unseen_machines = describe_machines_with_stale_data(machine_state.dashboard)
    if unseen_machines:
        return show.make_sanitized_content(f"No agents are known: {', '.join(unseen_machines)}.")
    if fleet.registry.status is RegistryReadStatus.NOT_YET:
        return Content("")
    if fleet.registry.status is RegistryReadStatus.UNREADABLE:
        return Content("Agents cannot be listed until the address book can be read.")
    paragraphs = [Content.styled("No agents yet.", "b")]
    if fleet.is_host:
        paragraphs.append(_explain_how_to_begin(None if machine.name else _find_task_file()))
    return Content("\n\n").join([*paragraphs, Content.styled(_WHAT_APPEARS, "$second")])


def _explain_how_to_begin(task_file: str | None) -> Content:
    return show.fill_markup_template(
        _HOW_TO_BEGIN,
        new=key_label_for("new_agent"),
        list=f"type {task_file}, or paste your tasks" if task_file else "paste your tasks as a Markdown list",
        review=key_label_for("changes"),
        shell=key_label_for("shell"),
        merge=key_label_for("merge"),
    )


def _find_task_file() -> str | None:
    """Return the name of a list of tasks in the current folder, which is the one that the form proposes."""
    try:
        names = [name for name in os.listdir() if _TASK_FILE.fullmatch(name) and os.path.isfile(name)]
        return max(names, key=os.path.getmtime, default=None)
    except OSError:
        return None
