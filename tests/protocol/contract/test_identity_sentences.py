"""The rules for identity, joining and leaving, with the exact text that each prints."""

from pathlib import Path

import pytest

from sot_tui.base.errors import ExitCode
from sot_tui.comm import names
from sot_tui.identity import joining, session_identity
from tests.support.fake_session import FakeSession


@pytest.fixture
def session(comm_home: Path) -> FakeSession:
    return FakeSession(comm_home.parent)


def only(outcome: joining.JoinSuccess | joining.JoinFailure) -> str:
    """Return the one line that a join said on stderr."""
    (note,) = outcome.notes
    return note


def held(session: FakeSession, row: str = "ws-9", **more: object) -> dict[str, object]:
    return session.entry(workspace_id=row, **more)


def test_process_under_two_agents_is_told_why_it_may_not_join(session: FakeSession) -> None:
    """SUB-03, SUB-13: an agent started by another agent may not use the handle; it needs a row of its own."""
    outcome = session.with_ancestors(["codex", "exec"], ["bash"], ["claude"]).assert_join_refused()
    assert only(outcome) == (
        "comm-join.sh: REFUSING to bind: this process runs under codex, started inside claude's session, so it has no "
        "comm identity — nothing was read, sent or stamped; do not retry or join: an agent that needs its own handle "
        "is started as its own row"
    )


@pytest.mark.parametrize(
    "above",
    [
        (["bash"],),
        (["bash"], ["sot-capsule", "/s/workspaces/ws-2"]),
        (["sot-capsule"],),
    ],
    ids=["top", "another row's capsule", "a capsule that names no row"],
)
def test_process_that_names_a_row_is_refused_unless_shown_to_be_inside_it(
    session: FakeSession, above: tuple[list[str], ...]
) -> None:
    """ROW-01, ROW-03, ROW-05: to use a row's handle, a process must descend from that row's capsule."""
    session.with_ancestors(*above).environ["SOT_WORKSPACE_ID"] = "ws-1"
    assert only(session.assert_join_refused()) == (
        "comm-join.sh: REFUSING to bind: this process names row ws-1 but is not shown to run inside that row's "
        "capsule, so it has no comm identity; nothing was read, sent or stamped; start it inside the row, or as its "
        "own row"
    )
    assert not Path(session.home.path).exists()


def test_handle_of_a_row_is_discarded_when_read_from_outside(session: FakeSession) -> None:
    """HLD-01, HLD-05: outside the owning row the handle is dropped, with a note that names the owner."""
    session.write_self_file("h\nrepo=alpha\nroot={root}\n").write_registry({"h": held(session)})
    here = session.who_am_i()
    assert (here.name, here.held_by_row) == ("", "ws-9")
    assert here.notes == (
        "comm-context: @h belongs to row ws-9; this process carries no row id, so it is not this row's inbox",
    )


def test_handle_of_a_row_is_discarded_when_read_from_another_row(session: FakeSession) -> None:
    """HLD-05: the handle is also dropped inside a different row."""
    session.in_row("ws-1").write_self_file("h\nrepo=alpha\nroot={root}\n").write_registry({"h": held(session)})
    here = session.who_am_i()
    assert (here.name, here.held_by_row) == ("", "ws-9")
    assert here.notes == (
        "comm-context: @h belongs to row ws-9; this process carries ws-1, so it is not this row's inbox",
    )


def test_join_by_name_from_outside_is_refused_for_the_handle_of_a_row(session: FakeSession) -> None:
    """HLD-08, HLD-10: outside any row, asking for a row's handle by name gets `REFUSING to join`."""
    session.write_registry({"h": held(session, "ws-h-1")})
    outcome = session.assert_join_refused("h")
    assert only(outcome) == (
        "comm-join.sh: REFUSING to join: @h is held by a row (row ws-h-1); a session outside any row cannot join as it"
    )
    assert outcome.code is ExitCode.FAILED
    assert not session.self_file.exists()


def test_handle_of_a_row_on_another_computer_is_held_too(session: FakeSession) -> None:
    """HLD-14: a binding made on a different host always counts as held."""
    session.write_registry({"h": held(session, host="other")})
    assert "is held by a row (row ws-9)" in session.assert_join_refused("h").notes[0]


def test_join_steps_past_a_rows_handle_that_only_the_self_file_named(session: FakeSession) -> None:
    """HLD-11: if a row holds the self file's name, the join derives a new one and saves it there."""
    session.write_self_file("h\nrepo=alpha\nroot={root}\n").write_registry({"h": held(session)})
    outcome = session.assert_joins()
    assert outcome.handle == "alpha-Box-A"
    assert only(outcome) == (
        "comm: @h (named by this session's self file) is held by a row; a session outside any row joins as @alpha-Box-A"
    )
    assert session.self_file.read_text().startswith("alpha-Box-A\n")
    assert session.agents()["h"] == held(session)


def test_join_steps_past_a_derived_handle_of_a_row_with_one_line(session: FakeSession) -> None:
    """HLD-12: if a row holds the first derived name, the join takes the second and prints a single note."""
    session.write_registry({"alpha-Box-A": held(session)})
    outcome = session.assert_joins()
    assert outcome.handle == "alpha-work-Box-A"
    assert only(outcome) == (
        "comm: @alpha-Box-A is held by a row; a session outside any row joins as @alpha-work-Box-A"
    )


def test_join_is_refused_if_rows_hold_all_derived_handles(session: FakeSession) -> None:
    """HLD-08: a row's handle is never taken from outside, even when no other name is left."""
    tiers = [names.derive_handle(str(session.cwd), "Box-A", tier) for tier in (1, 2, 3)]
    session.write_registry({tier: held(session) for tier in tiers})
    assert only(session.assert_join_refused()) == (
        f"comm-join.sh: REFUSING to join: @{tiers[2]} is held by a row (row ws-9); "
        "a session outside any row cannot join as it"
    )


def test_no_handle_is_derived_if_the_registry_is_unreadable(session: FakeSession) -> None:
    """WRI-20: a join that cannot read the registry says so and writes nothing."""
    assert only(session.registry("{}").assert_join_refused()) == (
        "comm: the registry could not be read, so no handle was derived; nothing was written"
    )
    assert session.assert_join_refused("h").notes == (
        "FAILED: the registry could not be read or updated, so nothing was written",
    )
    assert not session.self_file.exists()


def test_join_exits_3_if_the_slot_is_claimed_for_a_different_project(session: FakeSession) -> None:
    """VRB-04, VRB-05: joining over another project's self file exits 3 unless `--repin` is given."""
    session.in_row("ws-1").write_self_file("o\nrepo=other\nroot=/elsewhere/other\n").write_registry({})
    outcome = session.assert_join_refused()
    assert outcome.code is ExitCode.REFUSED
    assert outcome.notes[-2:] == (
        f"the identity slot '{session.self_file}' already names @o, claimed for root='/elsewhere/other'",
        (
            "comm-join.sh: REFUSING to put a 'alpha' identity in that slot — it is keyed by this shell's "
            "$SOT_WORKSPACE_ID ('ws-1'), and a row that comes to name another project's session reads that session's "
            "mail. Either run this from inside the row it belongs to, or, if this row really is 'alpha' now, re-run "
            "with --repin."
        ),
    )
    assert session.self_file.read_text().startswith("o\n")
    assert session.assert_join_refused("named").code is ExitCode.REFUSED
    assert session.assert_joins(repin=True).handle == "alpha-Box-A"


def test_refusal_for_a_private_self_file_of_another_project_names_its_variable(
    session: FakeSession,
) -> None:
    """VRB-04: this also applies to a pinned slot that is not keyed by a row."""
    mine = session.folder / "mine.txt"
    session.environ["SOT_COMM_SELF_FILE"] = str(mine)
    session.write_self_file("o\nrepo=other\n", mine).write_registry({})
    outcome = session.assert_join_refused()
    assert outcome.code is ExitCode.REFUSED
    assert outcome.notes[-2] == (
        f"the identity slot '{mine}' already names @o, claimed for repo='other' (legacy slot, no root=)"
    )
    assert "it is the one this shell's $SOT_COMM_SELF_FILE names" in outcome.notes[-1]


def test_join_takes_over_a_shared_slot_claimed_for_a_different_project(session: FakeSession) -> None:
    """The slot of every process outside a row is keyed by no row, so nothing is taken from anybody."""
    session.write_self_file("o\nrepo=other\nroot=/elsewhere/other\n").write_registry({})
    outcome = session.assert_joins()
    assert only(outcome) == (
        "comm-context: self-file identity 'o' has root='/elsewhere/other' which doesn't match this project "
        f"('{session.cwd}') — stale; discarding (forces fresh derivation)"
    )


def test_different_protocol_version_gives_a_loud_warning(session: FakeSession) -> None:
    """VER-01, VER-02: a join warns when the registry has a different `protocol_version`."""
    session.write_registry({}, version=7)
    assert only(session.assert_joins()) == (
        "WARNING: registry protocol v7 != client v1 — run ShipTools.update_comm() on all machines"
    )


def test_row_that_joins_without_a_daemon_is_warned_of_what_it_does_not_learn(session: FakeSession) -> None:
    """DEL-06: with no daemon to tell about the handle, the join still succeeds and prints a warning."""
    assert only(session.in_row("ws-1").assert_joins()) == (
        "comm-join.sh: WARNING — this shell's identity names row 'ws-1' but no daemon endpoint could be resolved; "
        "the daemon won't learn '@alpha-Box-A' until the next comm-session-start."
    )


def test_sender_whose_entry_is_gone_is_told_how_to_reclaim_it(session: FakeSession) -> None:
    """WRI-22: a sender whose entry has vanished is pointed to `comm-join.sh --name <handle>`."""
    session.write_self_file("h\nrepo=alpha\nroot={root}\n").write_registry({})
    fault = session_identity.explain_why_cannot_send(session.who_am_i())
    assert fault is not None
    assert fault.endswith("reclaim it with comm-join.sh --name h")


def test_sender_may_not_send_once_its_handle_belongs_to_another_project(session: FakeSession) -> None:
    """A reply would go to another session's inbox."""
    session.write_self_file("h\nrepo=alpha\nroot={root}\n").write_registry({"h": session.entry(root="/elsewhere")})
    fault = session_identity.explain_why_cannot_send(session.who_am_i())
    assert fault is not None
    assert fault.startswith("@h is held by /elsewhere, not by this project")


def test_first_join_creates_its_inbox_and_names_nobody_else(session: FakeSession) -> None:
    """A join prints `Joined sot-comm as @H`, the inbox, and who else is registered."""
    joined = session.assert_joins()
    assert Path(joined.inbox).read_bytes() == b""
    assert joined.format_join_output() == (
        "Joined sot-comm as @alpha-Box-A  (alpha on box-a).",
        f"  inbox: {session.home.inbox_path('alpha-Box-A')}",
        "Others registered: none",
    )
    session.write_registry({"x": None, "alpha-Box-A": None, "b": None})
    assert session.assert_joins().format_join_output()[-1] == "Others registered: x,b"


def test_join_and_leave_remove_a_self_file_named_by_an_older_version(
    session: FakeSession,
) -> None:
    """A second file would name this session once more, under the handle it had then."""
    raw = Path(session.home.session_identity_files_folder, "Box-A__nopane.txt")
    session.write_self_file("h\nrepo=alpha\nroot={root}\n", raw).write_registry({"h": None})
    assert session.assert_joins().handle == "h"
    assert session.self_file.read_text().startswith("h\n")
    assert not raw.exists()
    session.self_file.unlink()
    session.write_self_file("h\nrepo=alpha\nroot={root}\n", raw)
    assert isinstance(joining.unregister_session(session.home, session.who_am_i()), joining.LeaveSuccess)
    assert not raw.exists()


# -- leaving ----------------------------------------------------------------------------------------------------------


def test_leave_removes_the_entry_and_the_self_file(session: FakeSession) -> None:
    """VRB-12: leaving deletes the session's own entry."""
    session.assert_joins()
    outcome = joining.unregister_session(session.home, session.who_am_i())
    assert outcome == joining.LeaveSuccess("Left sot-comm (@alpha-Box-A removed).")
    assert session.agents() == {}
    assert not session.self_file.exists()
    assert joining.unregister_session(session.home, session.who_am_i()) == joining.LeaveSuccess(
        "Not joined — nothing to do."
    )


@pytest.mark.parametrize("holder", [{"root": "/elsewhere"}, {"workspace_id": "ws-9"}], ids=["project", "row"])
def test_leave_keeps_an_entry_that_another_session_has_taken_meanwhile(
    session: FakeSession, holder: dict[str, str]
) -> None:
    """By then the entry is another session's, and a plain leave deletes only one's own."""
    session.assert_joins()
    here = session.who_am_i()
    session.write_registry({"alpha-Box-A": session.entry(**holder)})
    joining.unregister_session(session.home, here)
    assert "alpha-Box-A" in session.agents()
    assert not session.self_file.exists()


def test_leave_removes_nothing_if_the_registry_is_unreadable(session: FakeSession) -> None:
    """WRI-17: with an unreadable registry, leave fails and changes nothing."""
    failed = joining.LeaveFailure("FAILED: the registry could not be read; nothing was removed")
    session.write_self_file("h\nrepo=alpha\nroot={root}\n").registry("broken")
    assert joining.unregister_session(session.home, session.who_am_i()) == failed
    assert joining.remove_other_sessions_entry(session.home, session.who_am_i(), "x") == failed
    assert session.self_file.exists()
    assert Path(session.home.registry_path).read_text() == "broken"


def test_leave_by_name_is_refused_for_a_handle_that_a_row_holds(session: FakeSession) -> None:
    """HLD-16: unless a daemon clears it, removing a row's entry gets `REFUSING to remove @H`."""
    session.write_registry({"h": held(session)})
    for here in (session.who_am_i(), session.in_row("ws-1").who_am_i()):
        outcome = joining.remove_other_sessions_entry(session.home, here, "h")
        assert outcome == joining.LeaveFailure("comm-leave.sh: REFUSING to remove @h: it is held by a row (row ws-9)")
    assert "h" in session.agents()


def test_leave_by_name_removes_only_the_entry_if_it_is_unbound_or_the_own_rows(session: FakeSession) -> None:
    """VRB-12: `--name` deletes a leftover registry entry and touches nothing else."""
    session.in_row("ws-1").write_registry({"h": None, "mine": held(session, "ws-1")})
    done = "Removed @{} from the registry (row only; comm-despawn.sh does full teardown)."
    for handle in ("h", "mine"):
        assert joining.remove_other_sessions_entry(session.home, session.who_am_i(), handle) == joining.LeaveSuccess(
            done.format(handle)
        )
    assert session.agents() == {}
    nothing = joining.LeaveSuccess("@h not in registry — nothing to do.")
    assert joining.remove_other_sessions_entry(session.home, session.who_am_i(), "h") == nothing
