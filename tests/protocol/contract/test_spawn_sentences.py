"""Spawning, despawning, probing and notices: what is asked of the daemon, and what is refused before it is asked.

The daemon is a scripted peer.
"""

import base64
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.errors import UsageError
from sot_tui.cli import dispatch
from sot_tui.client import terminal_requests
from sot_tui.spawn import despawning, probing, spawning
from sot_tui.spawn.spawning import SpawnRequest, TerminalCommandFailure, TerminalCommandSuccess
from tests.support.fake_session import NOW, FakeSession
from tests.support.fake_system import JumpingClock
from tests.support.scripted_daemon import ScriptedDaemon

VERSION = {"daemon": {"app_version": "0.6.6", "protocol": 3, "host": "box-a"}, "clients": [], "disconnected": []}
GONE = "FAILED: the registry could not be read; nothing was "


class Daemon(ScriptedDaemon):
    """A daemon that keeps rows: one that is made is starting at the next look, then ready."""

    def __init__(self, path: Path) -> None:
        super().__init__(path)
        self.rows: list[dict[str, Any]] = []
        self.phases = ["starting", "ready"]
        self.answers = {
            "version.query": VERSION,
            "workspace.list": self._list,
            "workspace.create": self._create,
            "workspace.destroy": self._destroy,
            "pty.input": {"ok": True, "runtime": "capsule", "bytes": 2, "enter": "sent"},
        }

    def has(self, root: object, **more: object) -> dict[str, Any]:
        row = {"workspace_id": "ws-a-1", "slug": "a", "label": "A", "project_root": str(root), "phase": "ready", **more}
        self.rows.append(row)
        return row

    def asks(self, op: str) -> list[Any]:
        return [said for asked, said in self.requests if asked == op]

    def _list(self, said: object) -> object:
        del said
        answer = json.loads(json.dumps({"workspaces": self.rows}))
        for row in self.rows:
            row["phase"] = self.phases.pop(0) if self.phases and row["phase"] != "ready" else row["phase"]
        return answer

    def _create(self, said: Any) -> object:
        self.has(said["project_root"], label=said["label"], agent_name=said["agent_name"], phase=self.phases.pop(0))
        return {"workspace_id": "ws-a-1", "slug": "a", "label": said["label"], "project_root": said["project_root"]}

    def _destroy(self, said: Any) -> object:
        return {"workspace_id": said["workspace_id"], "slug": "a", "label": "A", "toml_removed": True}


@pytest.fixture
def session(private_folder: Path) -> FakeSession:
    """Have a session that is joined as @me."""
    found = FakeSession(private_folder / "s").write_self_file("me\nrepo=alpha\nroot={root}\n")
    found.home = found.home.replace(clock=JumpingClock(NOW))
    return found.write_registry({"me": None})


@pytest.fixture
def daemon(session: FakeSession) -> Iterator[Daemon]:
    with Daemon(session.folder / "d.sock") as found:
        session.environ["SOT_SOCKET"] = str(found.path)
        yield found


@pytest.fixture
def docs(session: FakeSession) -> Path:
    """Have another project, to make rows for."""
    folder = session.folder / "src" / "Docs"
    (folder / ".git").mkdir(parents=True)
    (folder / ".git" / "HEAD").touch()
    return folder


def spawn(session: FakeSession, folder: Path, **wish: Any) -> TerminalCommandSuccess | TerminalCommandFailure:
    return spawning.spawn_agent(session.home, session.environ, session.who_am_i(), SpawnRequest(str(folder), **wish))


def despawn(session: FakeSession, target: str) -> TerminalCommandSuccess | TerminalCommandFailure:
    return despawning.despawn_agent(session.home, session.environ, session.who_am_i(), target)


def probe(session: FakeSession, name: str, line: str = "") -> TerminalCommandSuccess | TerminalCommandFailure:
    return probing.run_in_probe_shell(session.home, session.environ, session.who_am_i(), name, line)


# -- spawn ------------------------------------------------------------------------------------------------------------


def test_spawn_starts_nothing_if_the_daemon_would_ignore_the_arguments(
    session: FakeSession, daemon: Daemon, docs: Path
) -> None:
    outcome = spawn(session, docs, arguments=("--permission-mode", "plan"))
    assert "too old to pass arguments" in outcome.message
    assert "workspace.create" not in daemon.ops()


def test_spawn_creates_the_row_waits_for_it_and_registers_it(session: FakeSession, daemon: Daemon, docs: Path) -> None:
    """REG-08, SUB-13, NAM-13: a new row is labelled after its repository; `status` is `spawning` or `idle`."""
    outcome = spawn(session, docs, account="work")
    assert outcome == TerminalCommandSuccess(f"Spawned @Docs-Box-A (terminal ws-a-1, 'Docs') at {docs}.")
    assert list(daemon.asks("workspace.create")[-1].items()) == [
        ("label", "Docs"),
        ("project_root", str(docs)),
        ("autostart_claude", True),
        ("agent", "claude"),
        ("agent_name", "Docs-Box-A"),
        ("task", ""),
        ("account", "work"),
        ("boot", True),
    ]
    assert session.agents()["Docs-Box-A"] == {
        "host": "box-a",
        "workspace_id": "ws-a-1",
        "repo": "Docs",
        "root": str(docs),
        "expertise": [],
        "status": "spawning",
        "joined": "2026-01-02T03:04:05Z",
        "last_seen": "",
    }
    assert daemon.ops() == ["version.query", "workspace.list", "workspace.create", *["workspace.list"] * 2]
    assert isinstance(session.home.clock, JumpingClock)
    assert session.home.clock.slept == [1.0]


def held_by_another_box(session: FakeSession) -> None:
    """Let a process that nobody here can prove dead hold the registry lock."""
    Path(session.home.registry_lock_path).write_text("far:m2:b2:1:77:88\n")


def waited(session: FakeSession) -> float:
    assert isinstance(session.home.clock, JumpingClock)
    return sum(session.home.clock.slept)


def test_spawn_updates_the_last_seen_of_the_spawner(session: FakeSession, daemon: Daemon, docs: Path) -> None:
    """The best-effort last_seen touch of a spawn."""
    session.write_registry({"me": session.entry(last_seen="2020-01-01T00:00:00Z")})
    daemon.phases = ["ready"]
    assert isinstance(spawn(session, docs), TerminalCommandSuccess)
    assert session.agents()["me"]["last_seen"] == "2026-01-02T03:04:05Z"


def test_spawn_and_despawn_wait_ten_seconds_for_the_registry_lock_and_one_for_the_touch(
    session: FakeSession, daemon: Daemon, docs: Path
) -> None:
    """BND-03: spawn and despawn wait 10 s for the registry lock, but only about 1 s to refresh `last_seen`."""
    daemon.phases = ["ready"]
    held_by_another_box(session)
    spawned = spawn(session, docs)
    assert isinstance(spawned, TerminalCommandSuccess)
    assert len(spawned.notes) == 1
    assert spawned.notes[0].startswith("ERROR: registry lock ")
    assert waited(session) == pytest.approx(11.0, abs=0.2)
    ended = despawn(session, "@Docs-Box-A")
    assert isinstance(ended, TerminalCommandFailure)
    assert ended.message.startswith(
        "@Docs-Box-A (terminal ws-a-1) has ended, but its entry stays. ERROR: registry lock "
    )
    assert waited(session) == pytest.approx(21.0, abs=0.3)


def test_spawn_in_a_subfolder_creates_the_row_for_the_project(session: FakeSession, daemon: Daemon, docs: Path) -> None:
    (docs / "deep").mkdir()
    assert isinstance(spawn(session, docs / "deep", agent="codex", label="docs"), TerminalCommandSuccess)
    said = daemon.asks("workspace.create")[0]
    assert (said["project_root"], said["label"], said["agent"], said["autostart_claude"]) == (
        str(docs), "docs", "codex", False,
    )  # fmt: skip


@pytest.mark.parametrize("label", ["fix-login", "Docs-fix-login", "docs2", "-"])
def test_spawn_refuses_the_label_of_a_task(session: FakeSession, daemon: Daemon, docs: Path, label: str) -> None:
    """NAM-02: a row cannot be labelled after its task."""
    assert spawn(session, docs, label=label) == TerminalCommandFailure(
        f"comm-spawn.sh: REFUSING the label '{label}': a terminal is named "
        "after its repository ('Docs'), never after its "
        "task; say the task with --task"
    )
    assert not daemon.requests


@pytest.mark.parametrize("link", [False, True])
def test_spawn_refuses_a_root_that_has_a_workspace(
    session: FakeSession, daemon: Daemon, docs: Path, link: bool
) -> None:
    """NAM-15: a project root gets one row; a second session belongs in a worktree."""
    other = session.folder / "link"
    other.symlink_to(docs)
    daemon.has(other if link else docs, label="Docs", agent_handle="Docs-Box-A")
    assert spawn(session, docs) == TerminalCommandFailure(
        f"sot-tui spawn: {docs} already has the agent 'Docs' (terminal ws-a-1, @Docs-Box-A). "
        "For a second agent: sot-tui worktree-new NAME. For a second opinion: sot-tui review @Docs-Box-A. "
        "To hand the work over: U in the dashboard"
    )
    assert not daemon.asks("workspace.create")


def test_spawn_refuses_a_shared_root_whose_first_agent_has_ended(session, daemon, docs):
    daemon.has(docs, label="Docs", phase="ended_no_respawn")
    daemon.has(docs, label="Docs~2")
    assert "already has the agent 'Docs~2'" in spawn(session, docs).message


def test_spawn_never_reuses_a_handle_that_has_a_registry_row(session: FakeSession, daemon: Daemon, docs: Path) -> None:
    """NAM-17: a registered handle stays taken, however old its entry is."""
    session.write_registry({"me": None, "Docs-Box-A": session.entry(root=str(docs), last_seen="")})
    for name, wanted in (("Docs-Box-A", ""), ("me", "me")):
        assert spawn(session, docs, name=wanted) == TerminalCommandFailure(
            f"comm-spawn.sh: REFUSING: @{name} has a registry entry, and its owner may be alive; nothing was spawned. "
            f"If it is an orphan: comm-leave.sh --name {name}"
        )
    assert not daemon.asks("workspace.create")


def test_spawn_takes_the_second_tier_if_another_project_has_the_first(
    session: FakeSession, daemon: Daemon, docs: Path
) -> None:
    session.write_registry({"me": None, "Docs-Box-A": session.entry(root="/elsewhere/Docs")})
    assert isinstance(spawn(session, docs), TerminalCommandSuccess)
    assert daemon.asks("workspace.create")[0]["agent_name"] == "Docs-src-Box-A"


def test_handle_and_entry_of_a_spawn_name_the_machine_that_the_daemon_runs_on(
    session: FakeSession, daemon: Daemon, docs: Path
) -> None:
    daemon.answers["version.query"] = {"daemon": {"host": "atlas"}}
    assert isinstance(spawn(session, docs), TerminalCommandSuccess)
    assert session.agents()["Docs-atlas"]["host"] == "atlas"


def test_spawn_without_an_agent_writes_no_entry(session: FakeSession, daemon: Daemon, docs: Path) -> None:
    assert isinstance(spawn(session, docs, agent="none"), TerminalCommandSuccess)
    assert set(session.agents()) == {"me"}
    assert daemon.asks("workspace.create")[0]["agent"] == "none"


def test_spawn_keeps_the_entry_of_a_row_that_joined_meanwhile(session: FakeSession, daemon: Daemon, docs: Path) -> None:
    def create(said: Any) -> object:
        session.write_registry({"me": None, "Docs-Box-A": session.entry(workspace_id="ws-a-1", status="idle")})
        return daemon._create(said)

    daemon.answers["workspace.create"] = create
    assert isinstance(spawn(session, docs), TerminalCommandSuccess)
    assert session.agents()["Docs-Box-A"]["status"] == "idle"


@pytest.mark.parametrize("verb", ["spawn", "despawn", "probe"])
def test_process_without_an_identity_touches_no_row(
    session: FakeSession, daemon: Daemon, docs: Path, verb: str
) -> None:
    """SUB-12: a process that fails the ancestry check cannot create or remove rows."""
    acts = {
        "spawn": lambda: spawn(session, docs),
        "despawn": lambda: despawn(session, "@x"),
        "probe": lambda: probe(session, "net"),
    }
    before = session.agents()
    session.in_row("ws-2")
    assert acts[verb]().message == (
        f"comm-{verb}.sh: your sot-comm identity did not resolve, so no terminal is touched. Join first: sot-tui join"
    )
    session.environ["SOT_WORKSPACE_ID"] = "ws-1"
    refused = session.who_am_i().refusal
    assert refused
    assert acts[verb]() == TerminalCommandFailure(f"comm-{verb}.sh: {refused}")
    assert not daemon.requests
    assert session.agents() == before


@pytest.mark.parametrize("verb", ["spawn", "despawn"])
def test_row_commands_ask_nothing_if_the_registry_is_unreadable(
    session: FakeSession, daemon: Daemon, docs: Path, verb: str
) -> None:
    """WRI-19: with an unreadable registry, spawn and despawn fail and say that they did nothing."""
    session.registry("{}")
    outcome = spawn(session, docs) if verb == "spawn" else despawn(session, "@x")
    assert outcome == TerminalCommandFailure(f"{GONE}{verb}ed")
    assert not daemon.requests


def test_row_commands_do_nothing_without_a_daemon(session: FakeSession, docs: Path) -> None:
    none = "FAILED: no sotd daemon found (`sotd run` is one, and so is an open dashboard)"
    assert spawn(session, docs) == TerminalCommandFailure(f"{none}; nothing was spawned")
    assert despawn(session, "@x") == TerminalCommandFailure(f"{none}; nothing was despawned")
    assert probe(session, "net") == TerminalCommandFailure(f"{none}; nothing was typed")
    session.environ["SOT_SPAWN_ENDPOINT"] = "tcp:x"
    assert spawn(session, docs).message.startswith("FAILED: comm-lib: discarding an endpoint this version cannot dial")


@pytest.mark.parametrize("op", ["version.query", "workspace.list", "workspace.create"])
@pytest.mark.shorten(terminal_requests, DESTROY_SECS=0.0)
def test_spawn_says_what_is_known_if_the_daemon_refuses_or_is_silent(
    session: FakeSession, daemon: Daemon, docs: Path, op: str
) -> None:
    daemon.answers[op] = {"error": "workspace 'Docs' (slug 'docs') is in use", "code": "label_in_use"}
    assert spawn(session, docs) == TerminalCommandFailure(
        "FAILED: workspace 'Docs' (slug 'docs') is in use; nothing was spawned"
    )
    session.environ["SOT_SEND_TIMEOUT"] = "0.2"
    daemon.answers[op] = None
    known = "whether a terminal was spawned is not known" if op == "workspace.create" else "nothing was spawned"
    assert spawn(session, docs) == TerminalCommandFailure(
        f"FAILED: the daemon did not answer at {daemon.endpoint}; {known}"
    )
    session.environ["SOT_SEND_TIMEOUT"] = "10"
    daemon.answers[op] = {}
    outcome = spawn(session, docs)
    assert isinstance(outcome, TerminalCommandFailure)
    assert set(session.agents()) == {"me"}


@pytest.mark.parametrize(
    ("phases", "why"),
    [
        (["starting", "terminal"], "it will not become ready (phase: terminal)"),
        (["ended_no_respawn"], "it will not become ready (phase: ended_no_respawn)"),
        (["starting"], "it was not ready within 5s (phase: starting)"),
        ([""], "it was not ready within 5s (phase: not said)"),
        (["unreachable"], "it was not ready within 5s (phase: unreachable)"),
    ],
)
@pytest.mark.slow
def test_spawn_reports_and_keeps_a_row_that_does_not_become_ready(
    session: FakeSession, daemon: Daemon, docs: Path, phases: list[str], why: str
) -> None:
    session.environ["SOT_COMM_SPAWN_CAPSULE_WAIT"] = "5"
    daemon.phases = phases
    assert spawn(session, docs) == TerminalCommandFailure(
        f"FAILED: terminal ws-a-1 of @Docs-Box-A was made, but {why}; it "
        "is not removed: comm-despawn.sh @Docs-Box-A does "
        "that"
    )
    assert not daemon.asks("workspace.destroy")


def test_spawn_with_an_invalid_wait_asks_nothing(session: FakeSession, daemon: Daemon, docs: Path) -> None:
    session.environ["SOT_COMM_SPAWN_CAPSULE_WAIT"] = "long"
    with pytest.raises(UsageError):
        spawn(session, docs)
    assert not daemon.requests


def test_spawn_with_an_invalid_folder_asks_nothing(session: FakeSession, daemon: Daemon, docs: Path) -> None:
    assert spawn(session, docs / "no").message.endswith("is not a folder; nothing was spawned")
    assert not daemon.requests


# -- despawn ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("target", ["@h", "h", "ws-a-1", "a", "A"])
def test_despawn_ends_the_named_row_and_removes_its_entries(session: FakeSession, daemon: Daemon, target: str) -> None:
    daemon.has("/x", agent_handle="h", agent_name="old")
    daemon.has("/y", workspace_id="ws-b-2", slug="b", label="B", agent_name="other")
    kept = {"me": None, "other": session.entry(workspace_id="ws-b-2")}
    session.write_registry({**kept, "h": session.entry(), "old": session.entry(workspace_id="ws-a-1")})
    assert despawn(session, target) == TerminalCommandSuccess("Despawned @h (terminal ws-a-1).")
    assert daemon.asks("workspace.destroy") == [{"workspace_id": "ws-a-1"}]
    assert set(session.agents()) == set(kept)


def test_despawn_keeps_the_entry_of_a_handle_that_another_row_has_taken(session: FakeSession, daemon: Daemon) -> None:
    daemon.has("/x", agent_handle="h")
    session.write_registry({"me": None, "h": session.entry(workspace_id="ws-9")})
    assert isinstance(despawn(session, "@h"), TerminalCommandSuccess)
    assert "h" in session.agents()


def test_despawn_ends_nothing_unless_exactly_one_row_matches(session: FakeSession, daemon: Daemon) -> None:
    daemon.has("/x", slug="x", label="same")
    daemon.has("/y", slug="y", label="same", workspace_id="ws-b-2")
    assert despawn(session, "@same") == TerminalCommandFailure(
        "FAILED: no agent started here is called @same (comm-leave.sh --name same removes an orphan's entry); "
        "nothing was despawned"
    )
    assert despawn(session, "z") == TerminalCommandFailure(
        "FAILED: no agent started here is called z; nothing was despawned"
    )
    assert despawn(session, "same") == TerminalCommandFailure(
        "FAILED: more than one terminal is meant by 'same': ws-a-1 (/x), ws-b-2 (/y); nothing was despawned"
    )
    assert not daemon.asks("workspace.destroy")


def test_despawn_waits_for_an_agent_that_is_slow_to_end(session: FakeSession, daemon: Daemon) -> None:
    """An agent that hears no signal is killed after ten seconds, which is as long as other answers are waited for."""

    def late(said: Any) -> object:
        assert isinstance(session.home.clock, JumpingClock)
        session.home.clock.advance(25.0)
        return {"workspace_id": said["workspace_id"], "more": "." * (1 << 19)}  # several reads, each looks at the clock

    daemon.has("/x", agent_handle="h")
    daemon.answers["workspace.destroy"] = late
    assert despawn(session, "@h") == TerminalCommandSuccess("Despawned @h (terminal ws-a-1).")


def test_despawn_keeps_the_entry_if_the_daemon_refuses_or_is_silent(session: FakeSession, daemon: Daemon) -> None:
    session.write_registry({"me": None, "h": session.entry(workspace_id="ws-a-1")})
    daemon.has("/x", agent_handle="h")
    sentence = "capsule workspace could not be safely deleted: busy"
    daemon.answers["workspace.destroy"] = {"error": sentence, "code": "capsule_end_not_reached"}
    assert despawn(session, "@h") == TerminalCommandFailure(f"FAILED: {sentence}; nothing was despawned")

    def gone(_: Any) -> object:
        daemon.reply_byte_limit = 0
        return {}

    daemon.answers["workspace.destroy"] = gone
    why = f"FAILED: the daemon did not answer at {daemon.endpoint}; whether the terminal has ended is not known"
    assert despawn(session, "@h") == TerminalCommandFailure(why)
    assert "h" in session.agents()


# -- probe ------------------------------------------------------------------------------------------------------------


def test_root_of_a_new_probe_is_its_own_private_folder_in_the_comm_home(session: FakeSession, daemon: Daemon) -> None:
    """LAY-17: a probe row runs in `probe/<handle>/` under the comm home."""
    folder = Path(session.home.path, "probe", "probe-net-Box-A")
    assert probe(session, "net", "echo é") == TerminalCommandSuccess(
        f"Probe terminal ws-a-1 (@probe-net-Box-A) at {folder}. Typed; Enter: sent."
    )
    assert [path.stat().st_mode & 0o777 for path in (folder, folder.parent)] == [0o700, 0o700]
    said = daemon.asks("workspace.create")[0]
    assert (said["agent"], said["agent_name"], said["project_root"]) == ("none", "probe-net-Box-A", str(folder))
    assert daemon.asks("pty.input") == [
        {
            "workspace_id": "ws-a-1",
            "data_b64": base64.b64encode("echo é".encode()).decode(),
            "enter": True,
            "origin": "comm-probe",
        }
    ]


def test_existing_probe_is_reused(session: FakeSession, daemon: Daemon) -> None:
    assert isinstance(probe(session, "net"), TerminalCommandSuccess)
    daemon.answers["pty.input"] = {"ok": True, "enter": "not_sent"}
    again = probe(session, "net", "x")
    assert again.message.endswith("Typed; Enter: not_sent.")
    assert len(daemon.asks("workspace.create")) == 1
    daemon.answers["pty.input"] = {"error": "capsule row not ready (phase: ending)", "code": "capsule_not_ready"}
    assert probe(session, "net", "x") == TerminalCommandFailure(
        "FAILED: capsule row not ready (phase: ending); nothing was typed"
    )


@pytest.mark.parametrize("name", ["a/b", "x" * 64, "é"])
def test_probe_whose_name_gives_no_handle_is_refused(session: FakeSession, daemon: Daemon, name: str) -> None:
    assert probe(session, name).message.startswith("comm-probe.sh: not a handle: ")
    assert not daemon.requests


# -- the commands -----------------------------------------------------------------------------------------------------


@pytest.fixture
def here(private_folder: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Join as @me in a project, outside any row."""
    project = private_folder / "alpha"
    project.mkdir()
    monkeypatch.chdir(project)
    monkeypatch.setenv("SOT_SELF_HOST", "box-a")
    assert dispatch.main(["join", "--name", "me"]) == 0
    return project


def test_commands_print_one_line_each_when_a_daemon_answers(
    here: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    capfd.readouterr()
    with Daemon(here.parent / "d.sock") as daemon:
        monkeypatch.setenv("SOT_SPAWN_ENDPOINT", daemon.endpoint)
        daemon.phases = ["ready"]
        assert dispatch.main(["spawn", ".", "--name", "@new", "--agent", "none"]) == 0
        assert dispatch.main(["despawn", "@new"]) == 0
        daemon.rows.clear()
        daemon.phases = ["ready"]
        assert dispatch.main(["probe", "net", "echo", "hi"]) == 0
    out, err = capfd.readouterr()
    assert err == "  to see it: Enter on its line in the dashboard, sot-tui\n"
    assert [line.partition(" (")[0] for line in out.splitlines()] == [
        "Spawned @new", "Despawned @new", "Probe terminal ws-a-1",
    ]  # fmt: skip


@pytest.mark.usefixtures("here")
@pytest.mark.parametrize(
    ("words", "code"),
    [
        (["spawn", "a", "b"], 2),
        (["spawn", "--agent", "vim"], 2),
        (["spawn", "--name", "a/b"], 2),
        (["spawn", "--what"], 2),
        (["spawn", "nowhere"], 1),
        (["despawn"], 2),
        (["despawn", "@"], 2),
        (["despawn", "a", "b"], 2),
        (["despawn", "@x"], 1),
        (["probe"], 2),
        (["probe", "net"], 1),
        (["spawn", "--help"], 0),
        (["despawn", "--help"], 0),
        (["probe", "--help"], 0),
    ],
)
def test_commands_give_one_sentence_and_an_exit_code_for_invalid_arguments(
    words: list[str], code: int, capfd: pytest.CaptureFixture[str]
) -> None:
    capfd.readouterr()
    assert dispatch.main(words) == code
    out, err = capfd.readouterr()
    assert (bool(out), bool(err)) == (code == 0, code != 0)


# -- relay send --all -------------------------------------------------------------------------------------------------


@pytest.fixture
def hub(here: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ScriptedDaemon]:
    answer = {"ok": True, "receivers": ["fe@desk", "sotd-lab"]}
    with ScriptedDaemon(here.parent / "hub.sock", {"agent.send": answer}) as found:
        monkeypatch.setenv("SOT_RELAY_ENDPOINT", found.endpoint)
        yield found


def test_notice_to_all_is_published_with_an_empty_to_field(
    hub: ScriptedDaemon, capfd: pytest.CaptureFixture[str]
) -> None:
    """RES-10: a notice goes to all clients as an `agent.send` addressed to nobody; it is not mail."""
    capfd.readouterr()
    assert dispatch.main(["relay", "send", "--all", "the", "build"]) == 0
    assert capfd.readouterr() == ("sent -> fe@desk, sotd-lab\n", "")
    assert hub.requests == [("agent.send", {"from": "me", "to": "", "text": "the build"})]


@pytest.mark.parametrize(
    ("answer", "why"),
    [
        ({"error": "no", "code": "mail_requires_comm_file"}, "no"),
        ({}, "the daemon answered neither ok nor a refusal: {}"),
    ],
)
def test_refused_notice_gives_the_daemons_reason(
    hub: ScriptedDaemon, capfd: pytest.CaptureFixture[str], answer: object, why: str
) -> None:
    capfd.readouterr()
    hub.answers["agent.send"] = answer
    assert dispatch.main(["relay", "send", "--all", "x"]) == 1
    assert capfd.readouterr() == ("", f"ERROR: {why}\n")


@pytest.mark.parametrize(
    ("words", "why"), [(["send", "--all"], "  (empty message)"), (["what", "@x", "y"], ""), ([], "")]
)
def test_relay_prints_the_usage_for_invalid_arguments_even_with_a_daemon(
    hub: ScriptedDaemon, capfd: pytest.CaptureFixture[str], words: list[str], why: str
) -> None:
    capfd.readouterr()
    assert dispatch.main(["relay", *words]) == 1
    assert capfd.readouterr() == ("", f'usage: comm-relay.sh send @to "msg" | --all "msg"{why}\n')
    assert not hub.requests
