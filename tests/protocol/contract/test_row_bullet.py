"""HLD-01: a row's handle is off limits outside that row, for every verb that takes or removes a handle.

`test_row_sentences.py` tests each function in depth. Here one table runs `join --name`, `leave --name` and
`session-start` through the same cases against a scripted daemon, so that no verb escapes a rule.
"""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from sot_tui.comm import names
from sot_tui.identity import joining, session_identity, start as session_start
from tests.protocol.contract.test_row_sentences import FREE, HELD, NO_RULING
from tests.support.fake_session import FakeSession
from tests.support.scripted_daemon import TWO_ACCOUNTS, ScriptedDaemon

type Act = Callable[[FakeSession], list[str]]

ROW = "ws-9"
SELF_FILE = "h\nrepo=alpha\nroot={root}\n"


@pytest.fixture
def session(private_folder: Path) -> FakeSession:
    return FakeSession(private_folder / "s")


@pytest.fixture
def daemon(session: FakeSession) -> Iterator[ScriptedDaemon]:
    """Let a daemon of this box answer, and rule that every handle is free."""
    with ScriptedDaemon(session.folder / "d.sock", {"agent.join": FREE}) as found:
        session.environ.update(SOT_SOCKET=str(found.path), SOT_SEND_TIMEOUT="10")
        yield found


def join(session: FakeSession) -> list[str]:
    return list(session.join("h").notes)


def leave(session: FakeSession) -> list[str]:
    outcome = joining.remove_other_sessions_entry(session.home, session.who_am_i(), "h", session.environ)
    return [outcome.message] if isinstance(outcome, joining.LeaveFailure) else []


def start(session: FakeSession) -> list[str]:
    """Start with a handle that is asked for, and return what it was told; its last line says whether it joined."""
    session.environ["SOT_COMM_NAME"] = "h"
    started = session_start.start_session(session.home, session.environ, str(session.cwd))
    joined = started.lines[-1] == "BOOTSTRAP-ARM handle=h identity=ok WAKE: daemon"
    assert joined or started.lines[-1] == "BOOTSTRAP-ARM handle=none identity=FAIL WAKE: n/a"
    return [] if joined else [*started.lines[:-1], *started.notes]


ACTS: dict[str, Act] = {"join --name": join, "leave --name": leave, "session-start": start}
each_verb = pytest.mark.parametrize("act", ACTS.values(), ids=ACTS)
taking_verb = pytest.mark.parametrize("act", [join, start], ids=["join --name", "session-start"])


def refusal(act: Act, row: str) -> list[str]:
    if act is leave:
        return [f"comm-leave.sh: REFUSING to remove @h: it is held by a row (row {row})"]
    return [
        f"comm-join.sh: REFUSING to join: @h is held by a row (row {row}); a session outside any row cannot join as it"
    ]


def bound(session: FakeSession, row: str = ROW, **more: object) -> dict[str, Any]:
    return session.entry(workspace_id=row, **more)


def refused(session: FakeSession, act: Act, row: str) -> None:
    """Act, which must be refused for that row and change nothing."""
    before = session.agents()
    assert act(session) == refusal(act, row)
    assert session.agents() == before
    assert not session.self_file.exists()


def done(session: FakeSession, act: Act) -> None:
    """Act, which must take the handle or remove its entry."""
    assert act(session) == []
    assert session.agents().get("h", {}).get("workspace_id") == (None if act is leave else "")


# -- a daemon that rules ----------------------------------------------------------------------------------------------


@each_verb
def test_verb_is_refused_for_a_bound_handle_that_the_daemons_row_holds(
    session: FakeSession, daemon: ScriptedDaemon, act: Act
) -> None:
    """HLD-09: `held_by_row` from the daemon stops a join and a leave alike."""
    daemon.answers["agent.join"] = HELD
    session.write_registry({"h": bound(session)})
    refused(session, act, "ws-5")
    assert daemon.requests == [("agent.join", {"workspace_id": "", "handle": "h"})]


@taking_verb
@pytest.mark.parametrize("known", ["absent", "unbound"])
def test_verb_is_refused_if_only_the_daemon_knows_that_a_row_holds_the_handle(
    session: FakeSession, daemon: ScriptedDaemon, act: Act, known: str
) -> None:
    """HLD-09: a reachable daemon is always consulted, regardless of the registry."""
    daemon.answers["agent.join"] = HELD
    session.write_registry({} if known == "absent" else {"h": None})
    refused(session, act, "ws-5")


@each_verb
def test_handle_is_free_once_the_daemon_has_seen_its_row_end(
    session: FakeSession, daemon: ScriptedDaemon, act: Act
) -> None:
    """HLD-09: once its row has ended or been destroyed, a handle can be taken or removed."""
    session.write_registry({"h": bound(session)})
    done(session, act)
    assert [said["handle"] for _, said in daemon.requests] == ["h"]


@each_verb
def test_verb_never_overwrites_a_handle_that_a_row_binds_between_answer_and_write(
    session: FakeSession, daemon: ScriptedDaemon, act: Act
) -> None:
    """HLD-13: if a row claims the handle just after the daemon cleared it, the row keeps it."""
    later = bound(session, "ws-2")

    def clears_and_binds(said: dict[str, str]) -> object:
        session.write_registry({said["handle"]: later})
        return FREE

    daemon.answers["agent.join"] = clears_and_binds
    session.write_registry({"h": bound(session)})
    assert act(session) == refusal(act, "ws-2")
    assert session.agents() == {"h": later}
    assert not session.self_file.exists()


@each_verb
def test_no_local_daemon_frees_an_entry_bound_on_another_computer(
    session: FakeSession, daemon: ScriptedDaemon, act: Act
) -> None:
    """HLD-14: this box's daemon cannot clear a binding made on a different host."""
    session.write_registry({"h": bound(session, host="far")})
    refused(session, act, ROW)
    assert daemon.requests


# -- no ruling --------------------------------------------------------------------------------------------------------


@each_verb
@pytest.mark.parametrize("answer", NO_RULING.values(), ids=NO_RULING)
def test_bound_entry_is_held_if_the_daemon_gives_no_ruling(
    session: FakeSession, daemon: ScriptedDaemon, act: Act, answer: object
) -> None:
    """HLD-15: if the daemon is absent, too old or failing, a binding in the registry is enough to refuse."""
    session.environ["SOT_SEND_TIMEOUT"] = "0.2"
    daemon.answers["agent.join"] = answer
    session.write_registry({"h": bound(session)})
    refused(session, act, ROW)


@each_verb
def test_bound_entry_is_held_if_the_daemon_refuses_the_hello_or_is_gone(
    session: FakeSession, daemon: ScriptedDaemon, act: Act
) -> None:
    daemon.hello = TWO_ACCOUNTS
    session.write_registry({"h": bound(session)})
    refused(session, act, ROW)
    session.environ["SOT_SOCKET"] = str(session.folder / "gone.sock")
    refused(session, act, ROW)
    del session.environ["SOT_SOCKET"]
    refused(session, act, ROW)


@each_verb
@pytest.mark.parametrize("entry", ["unbound", "absent"])
def test_handle_is_free_if_no_daemon_answers_and_no_row_is_named(session: FakeSession, act: Act, entry: str) -> None:
    """HLD-17: a known limit. Without a daemon or a binding, nothing protects the handle."""
    session.write_registry({"h": None} if entry == "unbound" else {})
    done(session, act)


@each_verb
@pytest.mark.parametrize("ruled", [True, False], ids=["the daemon says ok", "no daemon"])
@pytest.mark.parametrize("text", ["", "broken", '{"agents":[]}'])
def test_verb_is_refused_on_an_unreadable_registry_whatever_the_daemon_says(
    session: FakeSession, daemon: ScriptedDaemon, act: Act, ruled: bool, text: str
) -> None:
    """HLD-15: with no ruling and no readable registry, every verb fails."""
    if not ruled:
        session.environ["SOT_SOCKET"] = f"{daemon.path}.gone"
    session.registry(text)
    removed = "FAILED: the registry could not be read; nothing was removed"
    written = "FAILED: the registry could not be read or updated, so nothing was written"
    assert act(session)[-1] == (removed if act is leave else written)
    with open(session.home.registry_path, encoding="utf-8") as file:
        assert file.read() == text
    assert not session.self_file.exists()


# -- a handle that nobody asked for by name ---------------------------------------------------------------------------


def derived_join(session: FakeSession) -> tuple[str, list[str]]:
    outcome = session.join()
    return (outcome.handle if isinstance(outcome, joining.JoinSuccess) else ""), list(outcome.notes)


def derived_start(session: FakeSession) -> tuple[str, list[str]]:
    started = session_start.start_session(session.home, session.environ, str(session.cwd))
    assert "MISMATCH" not in started.lines[-1]
    assert "WARNING" not in "".join(started.lines)
    assert "moved to row" not in "".join(started.lines)
    return started.handle, [line for line in started.lines if line.startswith("comm")]


derived_verb = pytest.mark.parametrize("act", [derived_join, derived_start], ids=["join", "session-start"])


def tiers(session: FakeSession) -> list[str]:
    return [names.derive_handle(str(session.cwd), "Box-A", tier) for tier in names.TIERS]


def ruled(daemon: ScriptedDaemon, held: set[str]) -> None:
    daemon.answers["agent.join"] = lambda said: HELD if said["handle"] in held else FREE


@derived_verb
@pytest.mark.parametrize("count", [1, 2, 3])
def test_derived_handle_steps_past_tiers_of_the_daemons_rows_with_one_line(
    session: FakeSession, daemon: ScriptedDaemon, act: Any, count: int
) -> None:
    """HLD-12: all three derived names are checked before locking, and held ones are skipped with a single note."""
    mine = tiers(session)
    ruled(daemon, set(mine[:count]))
    session.write_registry({mine[0]: None})
    handle, said = act(session)
    assert [one["handle"] for _, one in daemon.requests] == mine
    if count == 3:
        assert (handle, said[-1]) == ("", refusal(join, "ws-5")[0].replace("@h", f"@{mine[2]}"))
        assert session.agents() == {mine[0]: session.entry()}
    else:
        assert handle == mine[count]
        assert said == [f"comm: @{mine[0]} is held by a row; a session outside any row joins as @{mine[count]}"]


@derived_verb
@pytest.mark.parametrize("how", ["another computer", "no ruling", "no daemon"])
def test_derived_handle_steps_past_a_tier_that_only_the_registry_shows_as_bound(
    session: FakeSession, daemon: ScriptedDaemon, act: Any, how: str
) -> None:
    mine = tiers(session)
    daemon.answers["agent.join"] = FREE if how == "another computer" else {"error": "unknown op: agent.join"}
    if how == "no daemon":
        del session.environ["SOT_SOCKET"]
    held = bound(session, host="far" if how == "another computer" else "box-a")
    session.write_registry({mine[0]: held})
    handle, said = act(session)
    assert handle == mine[1]
    assert said == [f"comm: @{mine[0]} is held by a row; a session outside any row joins as @{mine[1]}"]
    assert session.agents()[mine[0]] == held


@derived_verb
def test_derived_handle_steps_past_a_tier_bound_after_the_answer_without_overwriting(
    session: FakeSession, daemon: ScriptedDaemon, act: Any
) -> None:
    mine = tiers(session)
    later = bound(session, "ws-2")

    def clears_and_binds(said: dict[str, str]) -> object:
        if said["handle"] == mine[2]:  # the last of the questions
            session.write_registry({mine[0]: later})
        return FREE

    daemon.answers["agent.join"] = clears_and_binds
    session.write_registry({})
    assert act(session)[0] == mine[1]
    assert session.agents()[mine[0]] == later


@derived_verb
@pytest.mark.parametrize("known", ["the daemon", "the registry"])
def test_held_handle_in_the_self_file_is_stepped_past_and_replaced_there(
    session: FakeSession, daemon: ScriptedDaemon, act: Any, known: str
) -> None:
    """HLD-11: the self file switches to the newly derived name, so the session stops reading the row's inbox."""
    if known == "the daemon":
        ruled(daemon, {"h"})
    else:
        del session.environ["SOT_SOCKET"]
    session.write_self_file(SELF_FILE).write_registry({"h": None if known == "the daemon" else bound(session)})
    handle, said = act(session)
    assert handle == tiers(session)[0]
    line = (
        f"comm: @h (named by this session's self file) is held by a row; a session outside any row joins as @{handle}"
    )
    assert line in said
    assert session.self_file.read_text().startswith(f"{handle}\n")
    assert session.who_am_i().name == handle


# -- inside a row -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("act", [join, start, derived_start], ids=["join --name", "session-start", "its self file"])
def test_row_takes_its_handle_back_from_another_row_without_asking(
    session: FakeSession, daemon: ScriptedDaemon, act: Any
) -> None:
    """HLD-18: a respawned or displaced row gets its handle back, and session start says where it had gone."""
    session.in_row("ws-1").write_self_file(SELF_FILE).write_registry({"h": bound(session, "ws-2", host="far")})
    if act is derived_start:
        started = session_start.start_session(session.home, session.environ, str(session.cwd))
        assert started.lines[0] == "@h moved to row ws-2; joining again"
        assert started.lines[-1] == "BOOTSTRAP-ARM handle=h identity=ok WAKE: daemon"
    else:
        assert act(session) == []
    assert session.agents()["h"]["workspace_id"] == "ws-1"
    assert [said["workspace_id"] for _, said in daemon.requests] == ["ws-1"]


@pytest.mark.parametrize("inside", [True, False], ids=["in its row", "outside any row"])
def test_context_honours_a_rebind_only_with_a_row_id(session: FakeSession, inside: bool) -> None:
    """HLD-18: only a join rebinds a handle, and only from inside a row."""
    if inside:
        session.in_row("ws-1")
    session.write_self_file(SELF_FILE).write_registry({"h": bound(session, "ws-2")})
    assert session.who_am_i().name == ""
    here = session_identity.resolve_identity(session.home, session.environ, str(session.cwd), rebind=True)
    assert (here.name, here.held_by_row, len(here.notes)) == (("h", "", 0) if inside else ("", "ws-2", 1))


def test_row_needs_the_same_clearance_to_remove_another_rows_handle(
    session: FakeSession, daemon: ScriptedDaemon
) -> None:
    """HLD-16: even a row needs the daemon's clearance to remove another row's entry."""
    session.in_row("ws-1").write_registry({"h": bound(session, "ws-2")})
    daemon.answers["agent.join"] = HELD
    assert leave(session) == refusal(leave, "ws-5")
    daemon.answers["agent.join"] = FREE
    assert leave(session) == []
    assert all(said == {"workspace_id": "", "handle": "h"} for _, said in daemon.requests)


@pytest.mark.parametrize("act", [join, start], ids=["join --name", "session-start"])
def test_verb_with_a_forged_row_is_refused_before_anybody_is_asked(
    session: FakeSession, daemon: ScriptedDaemon, act: Act
) -> None:
    """HLD-21: exporting a row's id gains nothing. It is refused, or ignored if a private self file is pinned."""
    session.write_registry({"h": bound(session, "ws-1")})
    before = json.dumps(session.agents())
    session.with_ancestors(["bash"]).environ["SOT_WORKSPACE_ID"] = "ws-1"
    assert "is not shown to run inside that row's capsule" in act(session)[-1]
    session.environ["SOT_COMM_SELF_FILE"] = str(session.folder / "private.txt")
    daemon.answers["agent.join"] = HELD
    assert act(session) == refusal(act, "ws-5")
    assert json.dumps(session.agents()) == before
