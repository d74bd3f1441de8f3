"""Which needs are new, and what a terminal and a toast say of them."""

from copy import replace
from typing import cast

import pytest

from sot_tui.agents.report import FILE, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.engine.client import EngineClient, EventLogEntry, EventLogPage, EventTopic, ReadEventLog
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import AttentionItem, AttentionReason
from sot_tui.fleet.turns.events import Turn, TurnTracker
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.screens import alerts
from sot_tui.screens.event_reader import EventLogReader, NewLogEvents
from sot_tui.screens.window_state import DashboardState
from tests.support.screens.fleets import NOW, agents, entry, fleet, unread_summary
from tests.support.screens.scenes import Scene


def of(**states: str) -> Fleet:
    """Return a fleet of these states, its mail counted."""
    there = agents({name: entry(state=state, summary=f"{name} says") for name, state in states.items()})
    return fleet(registry_entries=there, mail=frozendict(dict.fromkeys(there, unread_summary(0))), operator="")


def names(found) -> list[str]:
    return [one.agent.address for one in found]


def test_needs_present_at_the_first_scan_are_not_new() -> None:
    needs = TurnTracker(Fleet(), NOW, (), {Turn.NEEDS})
    assert needs.update(of(a="blocked"), NOW) == []
    assert names(needs.update(of(a="blocked", b="blocked"), NOW)) == ["b"]
    assert needs.update(of(a="blocked", b="blocked"), NOW) == []


def test_need_that_goes_and_comes_back_is_new_again() -> None:
    needs = TurnTracker(Fleet(), NOW, (), {Turn.NEEDS})
    needs.update(of(a="blocked"), NOW)
    assert needs.update(of(a="working"), NOW) == []
    assert names(needs.update(of(a="blocked"), NOW)) == ["a"]


def test_existing_needs_are_not_new_after_the_registry_was_briefly_unreadable() -> None:
    needs = TurnTracker(Fleet(), NOW, (), {Turn.NEEDS})
    whole = of(a="blocked")
    needs.update(whole, NOW)
    state = whole.registry.replace(status=RegistryReadStatus.UNREADABLE)
    assert needs.update(whole.replace(registry=state, registry_entries=frozendict()), NOW) == []
    assert needs.update(whole, NOW) == []


def test_first_need_is_new_and_reported_once_if_there_was_no_registry_at_first() -> None:
    needs = TurnTracker(Fleet(), NOW, (), {Turn.NEEDS})
    there = of(a="blocked")
    absent = there.registry.replace(status=RegistryReadStatus.UNREADABLE, missing=True)
    none = there.replace(registry=absent, registry_entries=frozendict(), mail=frozendict())
    assert needs.update(none, NOW) == []
    assert names(needs.update(there, NOW)) == ["a"]
    assert needs.update(none, NOW) == []
    assert needs.update(there, NOW) == []  # it was away for a while, as while a mount is


def test_scans_do_not_count_until_the_mail_has_been_counted() -> None:
    needs = TurnTracker(Fleet(), NOW, (), {Turn.NEEDS})
    whole = of(a="blocked")
    assert needs.update(whole.replace(mail=frozendict()), NOW) == []
    assert needs.update(whole, NOW) == []


def test_need_is_not_new_again_when_a_waiting_session_gains_an_address():
    session = Session("claude", "s", report=StatusReport("blocked", "Run it?", FILE, NOW), pid=7)
    needs = TurnTracker(of(), NOW, (), {Turn.NEEDS})
    assert names(needs.update(of().replace(sessions={"session:claude:s": session}), NOW)) == [""]
    assert needs.update(of(a="blocked").replace(sessions={"a": session}), NOW) == []


def test_hostile_or_long_notification_text_is_made_inert_and_short() -> None:
    there = agents({"a": entry(state="blocked", summary="\x1b]0;x\x07" + "y" * 5000)})
    shown = fleet(registry_entries=there)
    words = alerts.format_notification(
        shown, AttentionItem(get_roster(shown).find("a"), AttentionReason.BLOCKED, None), NOW
    )
    assert words.startswith("a: it is waiting for your answer · ␛]0;x␇yy")
    assert len(words) == alerts.MAX_NOTIFICATION_CHARS
    assert (
        alerts.format_notification(fleet(), AttentionItem(None, AttentionReason.WEDGED, None), NOW)
        == "the address book is locked"
    )


@pytest.mark.parametrize(
    ("osc", "environ", "said"),
    [
        ("off", {}, ""),
        ("9", {}, "\x1b]9;w\x1b\\"),
        ("777", {}, "\x1b]777;notify;sot;w\x1b\\"),
        ("9", {"TMUX": "x"}, "\x1bPtmux;\x1b\x1b]9;w\x1b\x1b\\\x1b\\"),
    ],
)
def test_requested_notification_sequence_has_the_expected_bytes(osc: str, environ: dict[str, str], said: str) -> None:
    assert alerts.build_notification_escape_sequence(osc, "w", environ) == said


def line(
    text: str, what: EventTopic = EventTopic.PUSH, *, good: bool = True, at: float = 0.0, number: int = 1
) -> EventLogEntry:
    return EventLogEntry(number, at, what, text, good)


def test_few_pushes_get_one_toast_each() -> None:
    assert alerts.format_push_toasts([line("a"), line("c\x1b", good=False)]) == [("a", True), ("c␛", False)]


def test_lines_that_are_not_pushes_or_predate_the_window_are_not_shown() -> None:
    pushes = alerts.ShownPushTracker(10.0)
    others = [line("b", EventTopic.UNPUSHED, at=11), line("d", EventTopic.MAIL, at=11), line("of before", at=9.9)]
    assert pushes.take_new_pushes([line("a", at=10), *others]) == [line("a", at=10)]


def test_repeated_push_is_shown_once_but_the_same_text_at_another_time_is_new() -> None:
    pushes = alerts.ShownPushTracker(0.0)
    assert len(pushes.take_new_pushes([line("a", at=1), line("a", at=2), line("a", at=2, number=7)])) == 2
    assert pushes.take_new_pushes([line("a", at=1), line("a", at=2)]) == []
    assert len(pushes.take_new_pushes([line("a", at=3)])) == 1


def test_newest_of_very_many_pushes_are_remembered() -> None:
    pushes = alerts.ShownPushTracker(0.0)
    pushes.take_new_pushes(line("a", at=at) for at in range(3 * alerts.SHOWN_LIMIT))
    assert len(pushes._shown) == alerts.SHOWN_LIMIT
    assert pushes.take_new_pushes([line("a", at=3 * alerts.SHOWN_LIMIT - 1)]) == []


class Logs:
    """A client whose engine, and with it the log, may be another one."""

    def __init__(self) -> None:
        self.lines: tuple[EventLogEntry, ...] = ()

    async def run_command(self, command: ReadEventLog) -> EventLogPage:
        return EventLogPage(tuple(one for one in self.lines if one.number > command.after), "f")


async def test_each_line_of_a_growing_log_is_read_once() -> None:
    logs = Logs()
    log = EventLogReader(cast("EngineClient", logs))
    first, second, third = (line(str(number), number=number) for number in (1, 2, 3))
    assert (await log.read_new_events()).lines == ()
    logs.lines = (first,)
    assert await log.read_new_events() == NewLogEvents((first,), "f", False)
    assert await log.read_new_events() == NewLogEvents((), "f", False)
    logs.lines = (first, second, third)
    assert await log.read_new_events() == NewLogEvents((second, third), "f", False)
    logs.lines = (line("9", number=9),)  # more has come than an engine remembers
    assert await log.read_new_events() == NewLogEvents(logs.lines, "f", True)


@pytest.mark.parametrize("count", [0, 1, 3, 9])
async def test_log_of_another_engine_is_read_in_full_and_no_push_is_shown_again(count: int) -> None:
    logs = Logs()
    pushes = alerts.ShownPushTracker(0.0)
    log = EventLogReader(cast("EngineClient", logs))
    logs.lines = tuple(line(f"a{number}", at=float(number), number=number) for number in (1, 2, 3))
    assert len(pushes.take_new_pushes((await log.read_new_events()).lines)) == 3
    # The other one knows the pushes of the first by other numbers, and one of its own.
    old = tuple(one for one in logs.lines for _ in range(3))[:count]
    logs.lines = tuple(replace(one, number=number) for number, one in enumerate((*old, line("new", at=20.0)), 1))
    part = await log.read_new_events()
    assert (part.lines, part.is_reset) == (logs.lines, True)
    assert [one.text for one in pushes.take_new_pushes(part.lines)] == ["new"]
    assert (await log.read_new_events()).lines == ()


def test_many_pushes_are_combined_into_one_toast() -> None:
    lines = [*(line(str(number)) for number in range(5)), line("x", good=False)]
    assert alerts.format_push_toasts(lines) == [("6 notifications, 1 of them failed; e shows them", False)]


@pytest.mark.guard
@pytest.mark.parametrize(("only_machine", "count"), [("", 1), ("atlas", 0)])
async def test_window_that_shows_only_another_machine_raises_no_alert(only_machine, count):
    state = DashboardState(Scene({"api": "o"}), only_machine=only_machine).local
    state.dashboard.add_machine("atlas", Scene({}))
    collector = alerts.NewNotificationCollector(state)
    collector.take_waiting_agent_notifications()
    state.client.put("api", "? make")
    assert len(collector.take_waiting_agent_notifications()) == count
