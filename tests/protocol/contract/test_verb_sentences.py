"""The exact output and exit code of each verb, as a session sees them."""

import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.clock import SystemClock, format_timestamp
from sot_tui.cli import dispatch
from sot_tui.comm import facts, mounts
from sot_tui.comm.home import CommHome
from sot_tui.hooks import hook_events
from sot_tui.hooks.hook_input import HookInput
from sot_tui.identity import session_identity

UNVERIFIED = "FAILED -> {}: the registry could not be read, so identity @h is unverified; nothing was sent\n"


class Verbs:
    """The verbs of a session that is joined as @h, run in this process."""

    def __init__(self, folder: Path, captured: pytest.CaptureFixture[str]) -> None:
        self.comm = folder / "comm"
        self.captured = captured
        self.project = folder / "alpha"
        self.project.mkdir()
        for name in ("inbox", "read", "self"):
            (self.comm / name).mkdir(mode=0o700, parents=True)
        self.comm.chmod(0o700)
        (self.comm / "self" / "box__nopane.txt").write_text(f"h\nrepo=alpha\nroot={self.project}\n")
        home = CommHome(str(self.comm))
        manager = mounts.identify_file_locking_system(home)
        machine = home.procs.machine_id()
        (self.comm / "inbox-lock-manager").write_text(f"{manager}\n{machine}\n")
        self.book({"h": self.entry(), "peer": self.entry()})

    def entry(self, *, age: float = 0, **more: object) -> dict[str, Any]:
        seen = format_timestamp(SystemClock().now() - age)
        root = str(self.project)
        return {"host": "box", "workspace_id": "", "repo": "alpha", "root": root, "last_seen": seen, **more}

    def book(self, agents: dict[str, Any]) -> None:
        self.registry(json.dumps({"protocol_version": 1, "agents": agents}))

    def registry(self, text: str) -> None:
        (self.comm / "registry.json").write_text(text)

    def agents(self) -> dict[str, Any]:
        found: dict[str, Any] = json.loads((self.comm / "registry.json").read_text())["agents"]
        return found

    def mail(self, *lines: dict[str, str]) -> None:
        (self.comm / "inbox" / "h.jsonl").write_text("".join(json.dumps(line) + "\n" for line in lines))

    def __call__(self, *words: str) -> tuple[int, str, str]:
        self.captured.readouterr()
        code = dispatch.main(list(words))
        return (code, *self.captured.readouterr())


@pytest.fixture
def run(comm_home: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> Verbs:
    verbs = Verbs(comm_home.parent, capfd)
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    monkeypatch.setenv("SOT_COMM_TEST_HOST", "box")
    monkeypatch.chdir(verbs.project)
    return verbs


# -- an unreadable registry -------------------------------------------------------------------------------------------


@pytest.mark.parametrize("text", ["", "not json", '{"agents":[]}', '{"agents":{}}{"agents":{}}', "{}"])
def test_each_verb_reports_an_unreadable_registry_in_its_own_words(run: Verbs, text: str) -> None:
    """WRI-16, WRI-17, WRI-18: with an unreadable registry, each verb exits 1 and says what it left undone."""
    run.registry(text)
    run.mail({"from": "peer", "to": "h", "msg": "x"})
    failed = "FAILED: the registry could not be read; "
    assert run("send", "@peer", "x") == (1, "", UNVERIFIED.format("@peer"))
    assert run("send", "--broadcast", "x") == (1, "", UNVERIFIED.format("--broadcast"))
    assert run("relay", "send", "@peer", "x") == (1, "", UNVERIFIED.format("@peer"))
    assert run("leave") == (1, "", f"{failed}nothing was removed\n")
    assert run("leave", "--name", "peer") == (1, "", f"{failed}nothing was removed\n")
    assert run("list") == (1, "", f"{failed}nothing was listed\n")
    assert run("status", "working", "x") == (1, "", f"{failed}stamp discarded\n")
    assert run("status", "prompt") == (1, "", f"{failed}stamp discarded\n")
    assert run("join", "--name", "other") == (
        1,
        "",
        "FAILED: the registry could not be read or updated, so nothing was written\n",
    )
    assert (run.comm / "registry.json").read_text() == text


@pytest.mark.parametrize("kind", ["a pipe", "a device", "nested too deep"])
@pytest.mark.slow
def test_each_verb_exits_and_reports_a_registry_that_is_endless_or_not_a_file(run: Verbs, kind: str) -> None:
    """Each verb, and with it each hook, once waited for a writer that never came; a device filled the memory; and a
    document that is read but cannot be written again ended a send after its mail was filed."""
    path = run.comm / "registry.json"
    if kind == "a pipe":
        path.unlink()
        os.mkfifo(path)
    elif kind == "a device":
        path.unlink()
        path.symlink_to("/dev/full")
    else:
        run.registry(f'{{"x":{"[" * 900}{"]" * 900},{path.read_text()[1:]}')
    failed = "FAILED: the registry could not be read; "
    assert run("send", "@peer", "x") == (1, "", UNVERIFIED.format("@peer"))
    assert run("poll") == (1, "", f"{failed}nothing was read\n")
    assert run("list") == (1, "", f"{failed}nothing was listed\n")
    assert run("leave") == (1, "", f"{failed}nothing was removed\n")
    assert run("status", "working", "x") == (1, "", f"{failed}stamp discarded\n")
    assert run("join", "--name", "other") == (
        1,
        "",
        "FAILED: the registry could not be read or updated, so nothing was written\n",
    )
    assert not (run.comm / "inbox" / "peer.jsonl").exists()


@pytest.mark.local_disk
def test_verbs_read_a_registry_that_is_a_link_to_a_file(run: Verbs) -> None:
    (run.comm / "registry.json").rename(run.comm.parent / "elsewhere.json")
    (run.comm / "registry.json").symlink_to(run.comm.parent / "elsewhere.json")
    assert run("send", "@peer", "x") == (0, "  filed -> @peer\n", "")


@pytest.mark.local_disk
def test_verbs_rewrite_a_registry_nested_as_deep_as_can_be_read(run: Verbs) -> None:
    """What was read can be written: 127 levels, the document and `.agents` among them."""
    deep = "[" * 124 + "]" * 124
    whole = json.dumps({"protocol_version": 1, "agents": {"h": {**run.entry(), "x": 0}, "peer": run.entry()}})
    run.registry(whole.replace('"x": 0', f'"x": {deep}').replace("{", f'{{"top":[[{deep}]],', 1))
    assert run("send", "@peer", "x") == (0, "  filed -> @peer\n", "")
    assert run("status", "working", "y")[0] == 0
    assert run("poll")[0] == 0
    text = (run.comm / "registry.json").read_text()
    assert text.count(deep) == 2
    assert run.agents()["h"]["summary"] == "y"


@pytest.mark.local_disk
def test_each_verb_exits_and_says_why_if_a_mail_file_is_a_pipe(run: Verbs) -> None:
    """RES-02: a pipe is not treated as an empty inbox, and no verb waits for its other end."""
    os.mkfifo(run.comm / "inbox" / "peer.jsonl")
    os.mkfifo(run.comm / "inbox" / "h.jsonl")
    assert run("send", "@peer", "x") == (1, "", "FAILED -> @peer: the append failed: it is no regular file\n")
    assert run("poll") == (
        1,
        "",
        "FAILED: the inbox for @h could not be read (it is no regular file); nothing was shown\n",
    )
    (run.comm / "inbox" / "h.jsonl").unlink()
    run.mail({"from": "peer", "to": "h", "msg": "x", "ts": "t"})
    os.mkfifo(run.comm / "read" / "h.cursor")
    assert run("poll") == (0, "[t] [peer:] x\n", "")
    assert (run.comm / "read" / "h.cursor").read_bytes().startswith(b"1 ")
    (run.comm / "inbox-lock-manager").unlink()
    os.mkfifo(run.comm / "inbox-lock-manager")
    code, out, err = run("send", "@peer", "x")
    assert (code, out) == (1, "")
    assert err.startswith("FAILED -> @peer: this box cannot take the inbox lock itself")
    (run.comm / "self" / "box__nopane.txt").unlink()
    os.mkfifo(run.comm / "self" / "box__nopane.txt")
    code, out, err = run("poll")
    assert (code, out) == (1, "")
    assert "box__nopane.txt could not be read" in err
    assert "it is no regular file" in err


@pytest.mark.parametrize("depth", [256, 900, 985, 990, 100_000])
def test_poll_skips_a_line_nested_too_deep_and_counts_it_as_read(run: Verbs, depth: int) -> None:
    """FRM-14: JSON more than 127 levels deep is rejected.

    A line that could be decoded but not encoded again used to crash every poll before the cursor moved.
    """
    inbox = run.comm / "inbox" / "h.jsonl"
    line = '{"from":"peer","to":"h","msg":%s}'
    inbox.write_text(line % '"before"' + "\n" + line % ("[" * depth + "]" * depth) + "\n" + line % '"after"' + "\n")
    assert run("poll") == (0, "[] [peer:] before\n[] [peer:] after\n", "")
    assert run("poll") == (0, "No new messages.\n", "")


def test_poll_reads_nothing_and_moves_no_cursor_if_the_registry_is_unreadable(run: Verbs) -> None:
    """HLD-06: unless the registry confirms who may read the inbox, poll shows no mail and keeps the cursor."""
    run.mail({"from": "peer", "to": "h", "msg": "x"})
    run.registry("broken")
    assert run("poll") == (1, "", "FAILED: the registry could not be read; nothing was read\n")
    assert not list((run.comm / "read").iterdir())
    assert not (run.comm / "inbox" / "h.lock").exists()


def test_poll_reads_nothing_and_moves_no_cursor_if_another_row_holds_the_handle(run: Verbs) -> None:
    """HLD-06: working in a row's folder gives no access to its mail."""
    run.mail({"from": "peer", "to": "h", "msg": "x"})
    run.book({"h": run.entry(workspace_id="ws-1"), "peer": run.entry()})
    code, out, err = run("poll")
    assert (code, out) == (1, "")
    assert err.splitlines()[0] == (
        "comm-context: @h belongs to row ws-1; this process carries no row id, so it is not this row's inbox"
    )
    assert not list((run.comm / "read").iterdir())


def test_context_discards_the_handle_even_if_asked_to_rebind_from_outside(run: Verbs) -> None:
    """HLD-05, HLD-18: outside a row, `--rebind` is ignored and the output has `NAME_HELD_BY=<id>`."""
    run.book({"h": run.entry(workspace_id="ws-2")})
    code, out, err = run("context", "--rebind")
    assert code == 0
    assert {"NAME=", "NAME_HELD_BY=ws-2"} <= set(out.splitlines())
    assert err.startswith("comm-context: @h belongs to row ws-2; ")
    assert json.loads(run("context", "--json", "--rebind")[1])["name_held_by"] == "ws-2"


def test_send_and_status_have_no_identity_if_another_row_holds_the_handle(run: Verbs) -> None:
    """HLD-05: outside the owning row, a process can neither send nor set a status under its handle."""
    run.book({"h": run.entry(workspace_id="ws-1"), "peer": run.entry()})
    before = run.agents()
    refusal = "FAILED -> @peer: you have no address yet, so run `sot-tui join` and send it again\n"
    code, _, stderr = run("send", "@peer", "x")
    assert code == 1
    assert stderr.endswith(refusal)
    assert run("status", "working", "x")[0] == 1
    assert run("status", "prompt") == (0, "", "")
    assert run.agents() == before
    assert not (run.comm / "inbox" / "peer.jsonl").exists()


# -- the one result ---------------------------------------------------------------------------------------------------


@pytest.mark.local_disk
def test_send_prints_one_indented_result_when_filed(run: Verbs) -> None:
    """RES-01: a direct append prints an indented `filed -> @h` and exits 0."""
    run.book({"h": run.entry(age=100), "peer": run.entry()})
    assert run("send", "@peer", "hello", "there") == (0, "  filed -> @peer\n", "")
    line = json.loads((run.comm / "inbox" / "peer.jsonl").read_text())
    assert (line["from"], line["to"], line["repo"], line["msg"]) == ("h", "peer", "alpha", "hello there")
    assert run.agents()["h"]["last_seen"] > run.entry(age=50)["last_seen"]


@pytest.mark.parametrize(
    ("target", "reason"),
    [
        ("@dead", "no live session holds @dead"),
        ("@a b", 'not a handle: "a b"'),
        ("@nobody", "no sotd daemon found; "),
    ],
)
def test_failed_send_gives_the_reason_in_one_line_and_stamps_nothing(run: Verbs, target: str, reason: str) -> None:
    """RES-02, RES-09: a failed send prints `FAILED -> @h: <reason>` and exits 1, also when there is no daemon."""
    run.book({"h": run.entry(age=100), "dead": run.entry(age=700)})
    before = run.agents()
    code, out, err = run("send", target, "x")
    assert (code, out) == (1, "")
    assert err.startswith(f"FAILED -> {target}: {reason}")
    assert err.count("\n") == 1
    assert run.agents() == before


def test_send_says_how_to_reclaim_its_own_missing_entry(run: Verbs) -> None:
    """WRI-22: once the registry has been moved away, a send points to `comm-join.sh --name <handle>`."""
    (run.comm / "registry.json").unlink()
    code, _, err = run("send", "@peer", "x")
    assert code == 1
    assert err.startswith("FAILED -> @peer: @h has no registry row")
    assert err.endswith("reclaim it with comm-join.sh --name h\n")


@pytest.mark.local_disk
def test_poll_exits_75_and_leaves_the_cursor_while_the_inbox_is_being_written(
    run: Verbs, monkeypatch: pytest.MonkeyPatch
) -> None:
    """RDR-04, VRB-10: polling a locked inbox reports it as busy, with exit code 75 and the cursor unchanged."""
    import fcntl

    monkeypatch.setenv("SOT_INBOX_READ_WAIT_SECS", "0")
    run.mail({"from": "peer", "to": "h", "msg": "x"})
    with (run.comm / "inbox" / "h.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        code, out, err = run("poll")
    assert (code, out, err) == (75, "the inbox for @h is being written; try again\n", "")
    assert not list((run.comm / "read").iterdir())


def test_poll_says_that_the_mail_will_show_again_if_its_cursor_cannot_be_written(run: Verbs) -> None:
    """A cursor that stays is no skip: the batch is shown once more."""
    run.mail({"from": "peer", "to": "h", "repo": "r", "msg": "x", "ts": "t"})
    (run.comm / "read" / "h.cursor").mkdir()
    code, out, err = run("poll")
    assert (code, out) == (1, "[t] [peer:r] x\n")
    assert err.startswith("WARNING: the read cursor for @h could not be written")


# -- join -------------------------------------------------------------------------------------------------------------


def test_join_prefers_the_option_to_the_variable_and_the_variable_to_the_self_file(
    run: Verbs, monkeypatch: pytest.MonkeyPatch
) -> None:
    """CAS-03, VRB-02, NAM-10: a name given by `--name` or `$SOT_COMM_NAME` is used instead of the derived one."""
    said = f"(alpha on box).\n  inbox: {run.comm}/inbox/"
    assert run("join") == (0, f"Joined sot-comm as @h  {said}h.jsonl\nOthers registered: peer\n", "")
    monkeypatch.setenv("SOT_COMM_NAME", "pin")
    assert run("join")[1] == f"Joined sot-comm as @pin  {said}pin.jsonl\nOthers registered: h,peer\n"
    assert run("join", "--name", "said")[1].startswith("Joined sot-comm as @said ")
    assert run("join", "word")[1].startswith("Joined sot-comm as @word ")
    (run.comm / "self" / "box__nopane.txt").unlink()
    monkeypatch.delenv("SOT_COMM_NAME")
    assert run("join")[1].startswith("Joined sot-comm as @alpha-box ")


def test_join_writes_the_given_expertise_items(run: Verbs, monkeypatch: pytest.MonkeyPatch) -> None:
    """REG-07, VRB-03: a join records the `--expertise` list in the registry and the handle in the self file."""
    monkeypatch.setenv("SOT_COMM_EXPERTISE", "env, only")
    assert run("join")[0] == 0
    assert run.agents()["h"]["expertise"] == ["env", "only"]
    assert run("join", "--expertise", " files, rust backend ,,x")[0] == 0
    assert run.agents()["h"]["expertise"] == ["files", "rust backend", "x"]
    assert (run.comm / "self" / "box__nopane.txt").read_text() == f"h\nrepo=alpha\nroot={run.project}\n"


@pytest.mark.parametrize("words", [["join"], ["send", "@peer", "x"], ["poll"], ["status", "working"]], ids=" ".join)
@pytest.mark.local_disk
def test_session_stamps_its_last_seen_when_it_acts(run: Verbs, words: list[str]) -> None:
    """REG-10, LIV-02: joining, sending, polling and setting a status all refresh `last_seen`."""
    run.book({"h": run.entry(age=500), "peer": run.entry()})
    assert run(*words)[0] == 0
    assert run.agents()["h"]["last_seen"] > run.entry(age=50)["last_seen"]


@pytest.mark.local_disk
def test_sends_to_a_session_idle_for_ten_minutes_fail_until_it_acts(run: Verbs) -> None:
    """LIV-07, CAS-05: a session that has been silent for ten minutes no longer receives mail."""
    run.book({"h": run.entry(), "peer": run.entry(age=601)})
    assert run("send", "@peer", "x") == (1, "", "FAILED -> @peer: no live session holds @peer\n")
    run.book({"h": run.entry(), "peer": run.entry(age=580)})
    assert run("send", "@peer", "x")[0] == 0


# -- status -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("verb", [verb.value for verb in facts.StatusSubcommand])
def test_status_before_joining_ignores_an_event_and_fails_a_declaration(run: Verbs, verb: str) -> None:
    """WRK-13, WRK-16, WRK-17: before a join, events are ignored, while declarations exit 1 with `stamp discarded`."""
    event = facts.StatusSubcommand(verb) in facts.EVENTS

    def check(who: str) -> None:
        expected = (0, "", "") if event else (1, "", f"comm-status.sh: no registry row for {who}; stamp discarded\n")
        before = run.agents()
        assert run("status", verb, "x") == expected
        assert run.agents() == before

    run.book({"peer": run.entry()})
    check("@h")
    (run.comm / "self" / "box__nopane.txt").unlink()
    check("this session")


@pytest.mark.parametrize("verb", [verb.value for verb in facts.StatusSubcommand])
def test_status_of_a_joined_session_silently_writes_the_facts_and_both_stamps(run: Verbs, verb: str) -> None:
    """WRK-03, WRK-05, WRK-15: a status merges its facts into the entry and refreshes `status_at` and `last_seen`."""
    run.book({"h": run.entry(age=500, extra=[1]), "peer": run.entry(age=500)})
    others = run.agents()["peer"]
    assert run("status", verb, "x") == (0, "", "")
    entry = run.agents()["h"]
    assert entry["status_at"] == entry["last_seen"] > run.entry(age=50)["last_seen"]
    assert (entry["state"], entry["summary"]) == facts.derive_work_state(entry)
    assert entry["extra"] == [1]
    assert run.agents()["peer"] == others


def test_status_checks_again_under_the_lock_whether_a_row_has_bound_the_handle(run: Verbs) -> None:
    """HLD-01: ownership is checked again under the lock, so a row's new binding is respected."""
    from sot_tui.cli.commands import status

    run.book({"h": run.entry(workspace_id="ws-1")})
    before = run.agents()
    run.captured.readouterr()
    assert status._write_status_to_registry(CommHome(str(run.comm)), "h", "", facts.StatusSubcommand.WORKING, "x") == 1
    assert run.captured.readouterr().err == "comm-status.sh: @h belongs to row ws-1; stamp discarded\n"
    assert run.agents() == before
    assert (
        status._write_status_to_registry(CommHome(str(run.comm)), "h", "ws-1", facts.StatusSubcommand.WORKING, "x") == 0
    )


def test_heartbeat_after_an_answer_finds_the_question_by_its_call_id(
    run: Verbs, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As the scripts' own hook asks it, and as golden `status-askq-marker` was observed."""
    monkeypatch.setenv("SOT_COMM_ASKQ_ID", "toolu_01/x y")
    assert run("status", "working", "x") == (0, "", "")
    assert not (run.comm / "state").exists()
    assert run("status", "blocked", "which?") == (0, "", "")
    mark = run.comm / "state" / "askq-toolu_01_x_y.marker"
    assert (mark.read_bytes(), mark.stat().st_mode & 0o777) == (b"", 0o600)
    home = CommHome(str(run.comm))
    here = session_identity.resolve_identity(
        home, {"SOT_COMM_TEST_HOST": "box", "SOT_SELF_HOST": "box"}, str(run.project)
    )
    assert (
        hook_events.record_question_answered(
            home, here, HookInput({"tool_name": "AskUserQuestion", "tool_use_id": "toolu_01/x y"})
        )
        == ""
    )
    assert run.agents()["h"]["floor"] == "user"
    assert not mark.exists()


def test_row_is_blocked_until_its_dialog_is_gone(run: Verbs) -> None:
    """WRK-08: a session may send `dialog` and `resumed` itself, as the Codex hooks do."""
    run("status", "prompt")
    run("status", "dialog", "Allow", "Bash?")
    assert run.agents()["h"]["state"] == "blocked"
    assert run.agents()["h"]["summary"] == "Allow Bash?"
    run("status", "resumed")
    assert run.agents()["h"]["state"] == "working"


@pytest.mark.parametrize("verb", [verb.value for verb in facts.StatusSubcommand])
def test_status_stamps_nothing_for_a_row_named_from_elsewhere(
    run: Verbs, monkeypatch: pytest.MonkeyPatch, verb: str
) -> None:
    """WRK-12: `SOT_COMM_ROW_HANDLE` is reserved for children of `sotd` sending `dialog` or `resumed`."""
    monkeypatch.setenv("SOT_COMM_ROW_HANDLE", "peer")
    before = run.agents()
    code, out, err = run("status", verb, "x")
    assert (code, out) == (1 if facts.StatusSubcommand(verb) in facts.ROW_EVENTS else 2, "")
    assert err.startswith("comm-status.sh: SOT_COMM_ROW_HANDLE ")
    assert run.agents() == before


# -- the address book -------------------------------------------------------------------------------------------------


def test_list_shows_all_agents_as_live_or_stale_and_marks_the_caller(run: Verbs) -> None:
    """VRB-11: the list shows every handle as live or stale and marks the caller with `(me)`."""
    gone = run.entry(age=7300, status_at=format_timestamp(SystemClock().now() - 7300), done=True)
    run.book({"h": run.entry(expertise=["a", "b"]), "gone": gone, "odd": {"last_seen": "never"}, "none": 3})
    code, out, err = run("list")
    lines = [" ".join(line.split()) for line in out.splitlines()]
    assert (code, err) == (0, "")
    assert lines[0] == f"sot-comm agents ({run.comm}/registry.json):"
    assert lines[1] == "@h box alpha live [a/b] <- me"
    assert lines[2] == "[no signal] no status reported yet"
    assert lines[3].startswith("@gone box alpha stale 730")
    assert lines[4] == "[done] · 2h ago"
    assert lines[5] == "@odd stale []"
    assert lines[7] == "@none stale []"


def test_list_on_a_terminal_has_a_heading_that_explains_the_columns(run: Verbs, monkeypatch) -> None:
    """VRB-11: live and stale stay, and are explained."""
    run.book({"h": run.entry(expertise=[])})
    monkeypatch.setattr("os.isatty", lambda descriptor: descriptor == 1)
    lines = [" ".join(line.split()) for line in run("list")[1].splitlines()]
    assert lines[0].startswith("Agents by address, machine and project (live: seen recently")
    assert lines[1] == "@h box alpha live <- me"


def test_help_lists_every_verb_and_nothing_else(run: Verbs) -> None:
    """The door's help names each verb that it opens, and nothing else."""
    code, out, _ = run("--help")
    assert code == 0
    package = Path(dispatch.__file__).parent.parent
    files = (path for path in (package / "cli/commands").rglob("*.py") if "\nUSAGE = " in path.read_text())
    modules = {".".join(path.relative_to(package).with_suffix("").parts) for path in files}
    assert modules
    assert modules <= {command.module for command in dispatch.SUBCOMMANDS.values()}
    for verb in dispatch.SUBCOMMANDS:
        assert f"\n  {verb}" in out


def test_uncaught_error_in_a_verb_is_printed_as_one_sentence(run: Verbs, monkeypatch: pytest.MonkeyPatch) -> None:
    """A hook's caller sees a sentence and a code, never a traceback."""

    def fail(error: BaseException) -> Callable[[list[str]], int]:
        def main(_: list[str]) -> int:
            raise error

        return main

    from sot_tui.cli.commands import list as verb

    monkeypatch.setattr(verb, "main", fail(PermissionError(13, "Permission denied", "/x")))
    assert run("list") == (1, "", "sot-tui: Permission denied (/x)\n")
    monkeypatch.setattr(verb, "main", fail(ZeroDivisionError("by zero")))
    code, _, err = run("list")
    assert (code, err.count("\n")) == (1, 1)
    assert "internal error: ZeroDivisionError: by zero" in err
    monkeypatch.setattr(verb, "main", fail(KeyboardInterrupt()))
    assert run("list") == (130, "", "")
