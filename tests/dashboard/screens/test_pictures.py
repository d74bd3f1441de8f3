"""Pictures of the locks, the events, the dialogs, and of the list when something is wrong or unusual."""

import pytest

from sot_tui.comm.lock_inspection import RegistryLockReclaimMarkers
from sot_tui.engine.client import RegistryAndInboxLockStates
from sot_tui.fleet.proc_locks import InboxLockScan
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import capture_state_for_snooze
from sot_tui.fleet.values.engine import EngineRole, ServiceFailure
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryReadResult, RegistryReadStatus
from sot_tui.fleet.values.registry_lock import RegistryLockRemoval
from tests.support.screens.fleets import (
    DEAD_HOLDER_LOCK,
    ENTRIES,
    FREE_LOCK,
    NOW,
    OTHER_MACHINE_LOCK,
    agents,
    fleet,
    unread_summary,
)
from tests.support.screens.pictures import assert_snapshot_when, open_fleet, parametrize_states
from tests.support.screens.pilot import render_screen_lines

pytestmark = pytest.mark.usefixtures("one_time_zone")

ME = "operator-box"
PLAIN = fleet()
LOCKED = fleet(lock=DEAD_HOLDER_LOCK)
FAR = fleet(lock=OTHER_MACHINE_LOCK)
CLEARED = fleet(last_lock_removal=RegistryLockRemoval(DEAD_HOLDER_LOCK.record, "another process (box pid 4390)", NOW))
BROKEN = RegistryReadResult(
    RegistryReadStatus.UNREADABLE, NOW - 14, error="it is not one JSON document with an object .agents"
)
GONE = RegistryReadResult(
    RegistryReadStatus.UNREADABLE, None, True, "there is no message folder at /home/me/.sot-comm", no_home=True
)
READ_ONLY = fleet(role=EngineRole.READ_ONLY, read_only_reason="this dashboard was opened read-only (--readonly)")

STATES = {
    "list-ansi": ("M", "j", LOCKED),
    "list-ascii": ("M", "j", LOCKED),
    "loading": ("S", "", Fleet(home="/home/me/.sot-comm", host="box")),
    "empty": ("S", "", fleet(registry_entries=agents({ME: ENTRIES[ME]}), mail={ME: unread_summary(0)})),
    "filtered": ("M", "slash w o r k", PLAIN),
    "snoozed": ("S", "", fleet(snoozes={"MyRepo-box": capture_state_for_snooze(get_roster(PLAIN).find("MyRepo-box"))})),
    "unreadable": ("SM", "", fleet(registry=BROKEN)),
    "other-version": ("S", "", fleet(registry=RegistryReadResult(RegistryReadStatus.PRESENT, NOW, version=2))),
    "fault": (
        "S",
        "",
        fleet(service_failures=(ServiceFailure("watch", "No such file or directory; next try in 0.5 s", NOW),)),
    ),
    "read-only": ("S", "c", READ_ONLY),
    "no-home": ("M", "", READ_ONLY.replace(registry_entries={}, mail={}, registry=GONE)),
    "dead-lock": ("SL", "", LOCKED),
    "lock-cleared": ("S", "", LOCKED, CLEARED),
    "recover": ("SL", "ctrl+r", LOCKED),
    "recover-refused": ("SM", "ctrl+r", FAR),
    "recover-too-late": ("M", "ctrl+r", LOCKED, CLEARED),
    "locks": ("SL", "l", LOCKED),
    "locks-inbox": ("M", "l end", LOCKED),
    "locks-far": ("S", "l", FAR),
    "locks-free": ("M", "l", PLAIN),
    "events": ("SL", "e", PLAIN),
    "events-filtered": ("M", "e slash m a i l enter", PLAIN),
    "palette": ("SL", "ctrl+p", PLAIN),
    "palette-typed": ("M", "ctrl+p b a c k", PLAIN),
    "remove": ("S", "j j x", PLAIN),
    "rename": ("S", "N", PLAIN),
    "theme": ("M", "T", PLAIN),
    "help": ("SL", "question_mark", PLAIN),
    "help-locks": ("M", "l question_mark", PLAIN),
}
"""Sizes, keys, the fleet, and what it becomes after the keys."""


def held(client):
    if client.fleet.lock is FREE_LOCK:
        unseen = "this folder is on nfs4: a lock that another machine holds is not shown"
        client.locks = RegistryAndInboxLockStates(FREE_LOCK, RegistryLockReclaimMarkers(), InboxLockScan(unseen=unseen))


@parametrize_states(STATES)
async def test_picture(size, look, keys, state, svg, txt):
    async with open_fleet(size, state[0], *keys, prepare_client=held, **look) as pilot:
        app = pilot.app
        for later in state[1:]:
            app.machine_state.client.show(later)
        await assert_snapshot_when(lambda _: not any(one.node is app.screen for one in app.workers), pilot, svg, txt)


async def test_right_screen_lies_below_a_dialog_that_is_read_before_it_is_painted():
    async with open_fleet((50, 20), PLAIN, "b", "h", "i", "ctrl+s") as pilot:
        pilot.app.screen.refresh()
        await pilot.pause()
        painted = [line.text for line in render_screen_lines(pilot.app)]
        pilot.app.screen.refresh()
        assert [line.text for line in render_screen_lines(pilot.app)] == painted
        assert "Write to all agents" in painted[1]
