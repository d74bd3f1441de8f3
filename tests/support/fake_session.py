"""A fake session, inside or outside a row, with its comm home, project and ancestor processes."""

import copy
import json
import os
from pathlib import Path
from typing import Any

from sot_tui.base.clock import format_timestamp
from sot_tui.base.disk import Disk
from sot_tui.base.process_backends.interface import ProcessStatus
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.comm.home import CommHome
from sot_tui.identity import joining, session_identity
from sot_tui.identity.session_identity import SessionIdentity, UserIdentityFileAndProject

NOW = 1_767_323_045.0
"""2026-01-02T03:04:05Z, the current time in every fake session."""


class MachineWithAncestors(SystemProcessInfo):
    """A machine named Box-A, on which this process has a fixed pid and made-up ancestors."""

    PID = 70_000
    ancestors: tuple[list[str], ...] = ()
    """The argv of each ancestor, nearest first."""

    def __init__(self, name: str = "Box-A") -> None:
        self.name = name

    def host_name(self) -> str:
        return self.name

    def pid(self) -> int:
        return self.PID

    def read_process_start_time(self, pid: int) -> str | None:
        return "77" if pid == self.PID else None

    def read_process_status(self, pid):
        return ProcessStatus(pid + 1 if pid - self.PID < len(self.ancestors) else 0, "x")

    def read_process_arguments(self, pid):
        return (["sot-tui"], *self.ancestors)[pid - self.PID]


class FrozenClock:
    """A clock that never advances."""

    def now(self) -> float:
        return NOW

    def monotonic(self) -> float:
        return 0.0

    def sleep(self, seconds: float) -> None:
        assert seconds <= 0.1, "nothing here waits for a lock"


class FakeSession:
    """A fake process that can join and act as a handle."""

    def __init__(self, folder: Path, project: str = "work/alpha") -> None:
        self.folder = folder
        self.cwd = folder / project
        self.cwd.mkdir(parents=True, exist_ok=True)
        # Without these, the test would use the daemon and folders of the user who runs it.
        self.environ = {name: os.environ[name] for name in ("XDG_RUNTIME_DIR", "HOME")}
        self.home = CommHome(str(folder / "comm"), disk=Disk(), clock=FrozenClock(), procs=MachineWithAncestors())

    def with_ancestors(self, *ancestors: list[str]) -> FakeSession:
        """Set the session's ancestor processes, nearest first."""
        procs = copy.copy(self.home.procs)
        procs.ancestors = ancestors
        self.home = self.home.replace(procs=procs)
        return self

    def in_row(self, row: str) -> FakeSession:
        """Make the session appear to run inside a row."""
        self.environ["SOT_WORKSPACE_ID"] = row
        return self.with_ancestors(["bash"], ["/opt/sot-capsule", "run", f"/s/workspaces/{row}"])

    @property
    def self_file(self) -> Path:
        """The path of the session's default self file."""
        return (
            Path(self.home.session_identity_files_folder)
            / f"box-a__{self.environ.get('SOT_WORKSPACE_ID') or 'nopane'}.txt"
        )

    def write_self_file(self, text: str, path: Path | None = None) -> FakeSession:
        """Write `text` to the self file, replacing `{root}` with the project folder."""
        path = path or self.self_file
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text.format(root=self.cwd), encoding="utf-8")
        return self

    def write_registry(self, agents: dict[str, Any], version: object = 1) -> FakeSession:
        """Write a registry with these entries. None stands for the entry that a join would write."""
        entries = {handle: entry if entry is not None else self.entry() for handle, entry in agents.items()}
        return self.registry(json.dumps({"protocol_version": version, "agents": entries}))

    def registry(self, text: str) -> FakeSession:
        """Write this exact text as the registry."""
        path = Path(self.home.registry_path)
        path.parent.mkdir(mode=0o700, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        return self

    def entry(self, **fields: object) -> dict[str, Any]:
        """Return the registry entry that a join would write for this project."""
        return {
            "host": "box-a",
            "workspace_id": "",
            "repo": self.cwd.name,
            "root": str(self.cwd),
            "expertise": [],
            "status": "idle",
            "joined": format_timestamp(NOW),
            "last_seen": format_timestamp(NOW),
            **fields,
        }

    def agents(self) -> dict[str, Any]:
        """Return the current registry entries."""
        entries: dict[str, Any] = json.loads(Path(self.home.registry_path).read_text(encoding="utf-8"))["agents"]
        return entries

    def who_am_i(self, pin: UserIdentityFileAndProject | None = None) -> SessionIdentity:
        """Return the session's identity."""
        return session_identity.resolve_identity(self.home, self.environ, str(self.cwd), pin)

    def join(
        self, name: str = "", *, repin: bool = False, pin: UserIdentityFileAndProject | None = None
    ) -> joining.JoinSuccess | joining.JoinFailure:
        return joining.register_session(
            self.home, self.environ, str(self.cwd), joining.JoinRequest(name, (), repin), pin
        )

    def assert_joins(
        self, name: str = "", *, repin: bool = False, pin: UserIdentityFileAndProject | None = None
    ) -> joining.JoinSuccess:
        """Join, and assert that it succeeds."""
        outcome = self.join(name, repin=repin, pin=pin)
        assert isinstance(outcome, joining.JoinSuccess), outcome
        return outcome

    def assert_join_refused(self, name: str = "", *, repin: bool = False) -> joining.JoinFailure:
        """Try to join, and assert that it fails without changing the registry."""
        before = Path(self.home.registry_path).read_bytes() if Path(self.home.registry_path).exists() else None
        outcome = self.join(name, repin=repin)
        assert isinstance(outcome, joining.JoinFailure), outcome
        if before is not None:
            assert Path(self.home.registry_path).read_bytes() == before
        return outcome
