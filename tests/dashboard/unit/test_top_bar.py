"""The top bar and the banners say what waits, and what is not known."""

from types import SimpleNamespace

import pytest

from sot_tui.fleet.values.registry import RegistryReadResult, RegistryReadStatus
from sot_tui.screens.mail.drafts import Draft
from sot_tui.screens.widgets.status_lines import StuckLockBanner
from sot_tui.screens.widgets.top_bar import TopBar
from tests.dashboard.unit.list_window import Window, change, clock, draw, make_read_only
from tests.support.screens.fleets import NOW, OTHER_MACHINE_LOCK, unread_summary
from tests.support.screens.scenes import Scene

__all__ = ["clock"]

pytestmark = pytest.mark.guard


HOSTILE = "a\x1b[2Jb"
SHOWN = "a␛[2Jb"
UNREADABLE = RegistryReadResult(RegistryReadStatus.UNREADABLE, NOW)


def add_draft(window, **fields):
    window.state.dashboard.drafts.get_or_add_draft(Draft("to-api", "api-box", "Hello", **fields))


@pytest.mark.parametrize(
    ("prepare", "words"),
    [
        (lambda w: w.scene.put("api", "? make"), ["1 asks"]),
        (lambda w: setattr(w.state.dashboard, "is_loading_machines", True), ["Loading"]),
        (lambda w: change(w.scene, registry=UNREADABLE), ["unreadable"]),
        (lambda w: (w.scene.put("api", "? make"), change(w.scene, registry=UNREADABLE)), ["1 asks", "unreadable"]),
        (lambda w: make_read_only(w.state.dashboard.add_machine(HOSTILE, Scene({})).client), [f"{SHOWN}: read-only"]),
        (lambda w: setattr(w.state.dashboard, "machines_not_shown", (HOSTILE,)), [f"{SHOWN} not shown"]),
        (lambda w: change(w.scene, mail={"operator-box": unread_summary(2)}), ["2 messages"]),
        (lambda w: add_draft(w, send_error="offline"), ["1 not sent"]),
        (lambda w: make_read_only(w.scene), ["Read-only"]),
    ],
)
async def test_top_bar_says_what_waits_and_what_is_not_known(prepare, words):
    window = Window({})
    prepare(window)
    text = draw(TopBar, window.state, lambda: True)
    assert [word for word in words if word not in text] == []


async def test_banner_names_the_holder_of_a_stuck_lock():
    window = Window({})
    change(window.scene, lock=OTHER_MACHINE_LOCK.replace(holder=f"{HOSTILE} pid 9"))
    assert SHOWN in draw(StuckLockBanner, window.state)
    banner = SimpleNamespace(_machine_state=window.state, _available_width=200)
    assert all(SHOWN in text.plain for text in StuckLockBanner._format_stuck_lock(banner))
