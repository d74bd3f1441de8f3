"""HLD-01: how joins and leaves treat a row's handle, against a scripted daemon that rules on each one."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from sot_tui.comm import names
from sot_tui.identity import joining, start as session_start
from tests.support.fake_session import FakeSession
from tests.support.scripted_daemon import MISMATCH, TWO_ACCOUNTS, ScriptedDaemon

ROW = "ws-9"
HELD = {"error": "@h is held by a row", "code": "held_by_row", "held_by_row": "ws-5", "row": "ws-5"}
"""What a daemon answers for a handle that a row of its own holds, whatever the registry says."""
FREE = {"ok": True}
NO_RULING: dict[str, object] = {
    "older": {"error": 'unknown workspace: ""', "code": "unknown_workspace"},
    "older-still": {"error": "unknown op: agent.join"},
    "failed": {"error": "agent.join payload: x", "code": "handler_error"},
    "neither": {"ok": False},
    "silent": None,
}


@pytest.fixture
def session(private_folder: Path) -> FakeSession:
    return FakeSession(private_folder / "s")


@pytest.fixture
def daemon(session: FakeSession) -> Iterator[ScriptedDaemon]:
    """Let a daemon of this box answer, and rule that every handle is free."""
    with ScriptedDaemon(session.folder / "d.sock", {"agent.join": FREE}) as found:
        session.environ["SOT_SOCKET"] = str(found.path)
        session.environ["SOT_SEND_TIMEOUT"] = "10"
        yield found


def rules(daemon: ScriptedDaemon, answers: dict[str, object], otherwise: object = FREE) -> None:
    """Let the daemon rule so on each handle."""
    daemon.answers["agent.join"] = lambda said: answers.get(said["handle"], otherwise)


def bound(session: FakeSession, row: str = ROW, **more: object) -> dict[str, Any]:
    return session.entry(workspace_id=row, **more)


def asked(daemon: ScriptedDaemon) -> list[str]:
    """Return the handles that were asked about; each question bears an empty row id."""
    assert all(op == "agent.join" and said["workspace_id"] == "" for op, said in daemon.requests)
    return [said["handle"] for _, said in daemon.requests]


def refusal(handle: str, row: str) -> str:
    return (
        f"comm-join.sh: REFUSING to join: @{handle} is held by a row (row {row}); "
        "a session outside any row cannot join as it"
    )


def leave(session: FakeSession, handle: str) -> joining.LeaveSuccess | joining.LeaveFailure:
    return joining.remove_other_sessions_entry(session.home, session.who_am_i(), handle, session.environ)


# -- taking -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("known", ["absent", "unbound", "bound"])
def test_join_by_name_is_refused_for_a_daemons_row_whatever_the_registry_says(
    session: FakeSession, daemon: ScriptedDaemon, known: str
) -> None:
    """HLD-01, HLD-09: the join asks the daemon first, and `held_by_row` overrides the registry."""
    session.write_registry({} if known == "absent" else {"h": bound(session, ROW if known == "bound" else "")})
    daemon.answers["agent.join"] = HELD
    assert session.assert_join_refused("h").notes == (refusal("h", "ws-5"),)
    assert asked(daemon) == ["h"]
    assert not session.self_file.exists()


@pytest.mark.parametrize(
    ("answer", "row"),
    [
        ({"code": "held_by_row"}, "unknown"),
        ({"error": "x", "code": "held_by_row", "row": "ws-6"}, "ws-6"),
        ({"error": "x", "code": "held_by_row", "workspace_id": "ws-7"}, "ws-7"),
        ({"ok": True, "code": "held_by_row", "held_by_row": 7}, "unknown"),
    ],
)
def test_join_by_name_is_still_refused_if_the_refusal_names_its_row_differently(
    session: FakeSession, daemon: ScriptedDaemon, answer: object, row: str
) -> None:
    session.write_registry({})
    daemon.answers["agent.join"] = answer
    assert session.assert_join_refused("h").notes == (refusal("h", row),)


def test_join_by_name_takes_a_bound_entry_that_the_daemon_clears(session: FakeSession, daemon: ScriptedDaemon) -> None:
    """HLD-09: a handle is free once its row has ended or no longer exists."""
    session.write_registry({"h": bound(session, host="BOX-A")})
    assert session.assert_joins("h").handle == "h"
    assert session.agents()["h"]["workspace_id"] == ""
    assert asked(daemon) == ["h"]


def test_join_by_name_cannot_have_a_local_daemon_free_another_computers_entry(
    session: FakeSession, daemon: ScriptedDaemon
) -> None:
    """HLD-14: this box's daemon cannot clear a binding made on a different host."""
    session.write_registry({"h": bound(session, host="far")})
    assert session.assert_join_refused("h").notes == (refusal("h", ROW),)
    assert asked(daemon) == ["h"]


@pytest.mark.parametrize("answer", NO_RULING.values(), ids=NO_RULING)
@pytest.mark.slow
def test_join_by_name_follows_the_registrys_binding_if_the_daemon_gives_no_ruling(
    session: FakeSession, daemon: ScriptedDaemon, answer: object
) -> None:
    """HLD-15, HLD-17: without a ruling, the join is refused if the entry is bound and succeeds otherwise."""
    session.environ["SOT_SEND_TIMEOUT"] = "0.2"
    daemon.answers["agent.join"] = answer
    session.write_registry({"h": bound(session), "free": bound(session, "")})
    assert session.assert_join_refused("h").notes == (refusal("h", ROW),)
    assert session.assert_joins("free").handle == "free"
    assert session.assert_joins("absent").handle == "absent"


def test_join_by_name_does_not_treat_a_refused_hello_as_a_ruling(session: FakeSession, daemon: ScriptedDaemon) -> None:
    daemon.hello = TWO_ACCOUNTS
    session.write_registry({"h": bound(session)})
    assert session.assert_join_refused("h").notes == (refusal("h", ROW),)


def test_join_by_name_follows_an_older_daemon_that_rules_anyway(session: FakeSession, daemon: ScriptedDaemon) -> None:
    daemon.hello = MISMATCH
    daemon.answers["agent.join"] = HELD
    session.write_registry({})
    assert session.assert_join_refused("h").notes == (refusal("h", "ws-5"),)


def binds(session: FakeSession, entry: dict[str, Any], handle: str = "h") -> Callable[[Any], object]:
    """Return an answer that clears a handle, and has the registry bind it just after."""

    def answer(said: dict[str, str]) -> object:
        if said["handle"] == handle:
            session.write_registry({handle: entry})
        return FREE

    return answer


@pytest.mark.parametrize("before", ["absent", "unbound", "another row", "the same row"])
def test_join_by_name_never_overwrites_a_handle_that_a_row_binds_after_the_answer(
    session: FakeSession, daemon: ScriptedDaemon, before: str
) -> None:
    """HLD-13: if a row claims the handle just after the daemon cleared it, the row keeps it."""
    first = {"absent": None, "unbound": "", "another row": "ws-8", "the same row": ROW}[before]
    later = bound(session, joined="2026-01-02T03:04:06Z")
    session.write_registry({} if first is None else {"h": bound(session, first)})
    daemon.answers["agent.join"] = binds(session, later)
    outcome = session.join("h")
    assert isinstance(outcome, joining.JoinFailure)
    assert outcome.notes == (refusal("h", ROW),)
    assert session.agents() == {"h": later}


def test_derived_join_steps_past_a_first_tier_of_the_daemons_row_with_one_line(
    session: FakeSession, daemon: ScriptedDaemon
) -> None:
    """HLD-12: all three derived names are checked before locking, and a held one is skipped with a single note."""
    tiers = [names.derive_handle(str(session.cwd), "Box-A", tier) for tier in names.TIERS]
    rules(daemon, {tiers[0]: HELD})
    session.write_registry({tiers[0]: None})
    started = session_start.start_session(session.home, session.environ, str(session.cwd))
    assert started.lines[0] == f"comm: @{tiers[0]} is held by a row; a session outside any row joins as @{tiers[1]}"
    assert started.lines[-1] == f"BOOTSTRAP-ARM handle={tiers[1]} identity=ok WAKE: daemon"
    assert not any("WARNING" in said for said in (*started.lines, *started.notes))
    assert asked(daemon) == tiers


def test_derived_join_is_refused_if_the_daemons_rows_hold_all_tiers(
    session: FakeSession, daemon: ScriptedDaemon
) -> None:
    daemon.answers["agent.join"] = HELD
    session.write_registry({})
    assert session.assert_join_refused().notes == (refusal(names.derive_handle(str(session.cwd), "Box-A", 3), "ws-5"),)


def test_join_steps_past_a_held_name_that_only_the_self_file_gave(session: FakeSession, daemon: ScriptedDaemon) -> None:
    """HLD-11: if a row holds the self file's name, the join derives a new one and saves it there."""
    rules(daemon, {"mine": HELD})
    session.write_self_file("mine\nrepo=alpha\nroot={root}\n").write_registry({"mine": None})
    outcome = session.assert_joins()
    (said,) = outcome.notes
    assert said == (
        "comm: @mine (named by this session's self file) is held by a row; a session outside any row joins as "
        "@alpha-Box-A"
    )
    assert session.self_file.read_text().startswith("alpha-Box-A\n")
    assert session.who_am_i().name == "alpha-Box-A"


def test_join_silently_takes_a_rows_name_from_the_self_file_if_the_daemon_frees_it(
    session: FakeSession, daemon: ScriptedDaemon
) -> None:
    """The daemon is asked about it before the derived ones; what was said of the row no longer holds."""
    session.write_self_file("mine\nrepo=alpha\nroot={root}\n").write_registry({"mine": bound(session)})
    assert session.who_am_i().held_by_row == ROW
    outcome = session.assert_joins()
    assert (outcome.handle, outcome.notes) == ("mine", ())
    assert asked(daemon) == ["mine", *(names.derive_handle(str(session.cwd), "Box-A", tier) for tier in names.TIERS)]


def test_join_steps_past_both_a_held_self_file_name_and_a_held_first_tier(
    session: FakeSession, daemon: ScriptedDaemon
) -> None:
    rules(daemon, {"mine": HELD, "alpha-Box-A": HELD})
    session.write_self_file("mine\nrepo=alpha\nroot={root}\n").write_registry({"mine": None})
    assert session.assert_joins().handle == "alpha-work-Box-A"


def test_join_asks_no_more_questions_after_one_goes_unanswered(session: FakeSession, daemon: ScriptedDaemon) -> None:
    session.environ["SOT_SEND_TIMEOUT"] = "0.2"
    daemon.answers["agent.join"] = None
    session.write_registry({})
    assert session.assert_joins().handle == "alpha-Box-A"
    assert len(daemon.requests) == 1


def test_join_reports_an_endpoint_that_cannot_be_dialled_and_asks_nobody(
    session: FakeSession, daemon: ScriptedDaemon
) -> None:
    session.environ["SOT_SPAWN_ENDPOINT"] = "tcp:x"
    session.write_registry({})
    said = "comm-lib: discarding an endpoint this version cannot dial: tcp:x"
    assert session.assert_joins("h").notes == (said,)
    assert not daemon.requests


# -- a row's own join -------------------------------------------------------------------------------------------------


def test_joining_row_declares_its_handle_and_asks_for_no_clearance(
    session: FakeSession, daemon: ScriptedDaemon
) -> None:
    """DEL-06, HLD-18: a join inside a row tells the daemon its handle and needs no permission."""
    outcome = session.in_row("ws-1").write_registry({"alpha-Box-A": bound(session)}).assert_joins()
    assert outcome.notes == ()
    assert daemon.requests == [("agent.join", {"workspace_id": "ws-1", "handle": "alpha-Box-A"})]
    assert session.agents()["alpha-Box-A"]["workspace_id"] == "ws-1"


@pytest.mark.parametrize(
    ("answer", "why"),
    [
        (
            {"error": 'unknown workspace: "ws-1"', "code": "unknown_workspace"},
            'the daemon did not take it: unknown workspace: "ws-1"',
        ),
        ({"ok": False}, 'the daemon did not take it: {{"ok":false}}'),
        (None, "the daemon did not answer at unix:{path}"),
    ],
)
def test_join_of_a_row_stands_and_says_so_if_its_daemon_does_not_take_the_handle(
    session: FakeSession, daemon: ScriptedDaemon, answer: object, why: str
) -> None:
    session.environ["SOT_SEND_TIMEOUT"] = "0.2"
    daemon.answers["agent.join"] = answer
    (said,) = session.in_row("ws-1").assert_joins().notes
    assert said == (
        f"comm-join.sh: WARNING — this shell's identity names row 'ws-1' but {why.format(path=daemon.path)}; "
        "the daemon won't learn '@alpha-Box-A' until the next comm-session-start."
    )


# -- leave --name -----------------------------------------------------------------------------------------------------


def test_leave_by_name_removes_an_orphan_that_the_daemon_does_not_hold(
    session: FakeSession, daemon: ScriptedDaemon
) -> None:
    """HLD-16: the entry that a destroyed row left behind can be removed once the daemon clears it."""
    session.write_registry({"h": bound(session)})
    assert isinstance(leave(session, "h"), joining.LeaveSuccess)
    assert session.agents() == {}
    assert asked(daemon) == ["h"]


@pytest.mark.parametrize("inside", [False, True])
def test_leave_by_name_is_refused_if_the_daemons_row_holds_the_handle(
    session: FakeSession, daemon: ScriptedDaemon, inside: bool
) -> None:
    """HLD-01, HLD-16, VRB-13: removing a handle that a row still holds gets `REFUSING to remove @H`."""
    if inside:
        session.in_row("ws-1")
    daemon.answers["agent.join"] = HELD
    session.write_registry({"h": bound(session)})
    assert leave(session, "h") == joining.LeaveFailure(
        "comm-leave.sh: REFUSING to remove @h: it is held by a row (row ws-5)"
    )
    assert "h" in session.agents()


@pytest.mark.parametrize("answer", NO_RULING.values(), ids=NO_RULING)
def test_leave_by_name_keeps_a_bound_entry_if_the_daemon_gives_no_ruling(
    session: FakeSession, daemon: ScriptedDaemon, answer: object
) -> None:
    """HLD-16: a row's entry cannot be removed while the daemon is unreachable."""
    session.environ["SOT_SEND_TIMEOUT"] = "0.2"
    daemon.answers["agent.join"] = answer
    session.write_registry({"h": bound(session)})
    assert leave(session, "h") == joining.LeaveFailure(
        f"comm-leave.sh: REFUSING to remove @h: it is held by a row (row {ROW})"
    )


def test_leave_by_name_keeps_an_entry_bound_on_another_computer_or_bound_anew(
    session: FakeSession, daemon: ScriptedDaemon
) -> None:
    session.write_registry({"h": bound(session, host="far")})
    assert isinstance(leave(session, "h"), joining.LeaveFailure)
    session.write_registry({"h": bound(session)})
    daemon.answers["agent.join"] = binds(session, bound(session, "ws-2"))
    assert isinstance(leave(session, "h"), joining.LeaveFailure)
    assert session.agents()["h"]["workspace_id"] == "ws-2"


def test_leave_by_name_asks_no_daemon_if_the_entry_is_unbound_or_the_own_rows(
    session: FakeSession, daemon: ScriptedDaemon
) -> None:
    session.in_row("ws-1").write_registry({"h": bound(session, ""), "mine": bound(session, "ws-1")})
    assert isinstance(leave(session, "h"), joining.LeaveSuccess)
    assert isinstance(leave(session, "mine"), joining.LeaveSuccess)
    assert not daemon.requests


def test_leave_by_name_reports_an_endpoint_that_cannot_be_dialled(session: FakeSession) -> None:
    session.environ["SOT_SPAWN_ENDPOINT"] = "tcp:x"
    session.write_registry({"h": bound(session)})
    outcome = leave(session, "h")
    assert isinstance(outcome, joining.LeaveFailure)
    assert outcome.notes == ("comm-lib: discarding an endpoint this version cannot dial: tcp:x",)
