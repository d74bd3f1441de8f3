"""Sessions in real rows of a real daemon: each declares its handle, keeps it through the daemon's death, and loses it.

DEL-06: a handle survives restarts and belongs to the row that declared it last. HLD-01: nothing outside that row can
read its mail or claim it.
"""

import json
import os
import shlex
import signal
import stat
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.polling import until
from tests.support.programs import QUOTED_COMMAND, QUOTED_PYTHON
from tests.system.e2e.test_sotd import Daemons, asked

pytestmark = pytest.mark.e2e

COMMAND = str(Path(sys.executable).with_name("sot-tui"))
AGENT = f"""\
#!/bin/sh
# Stands for Claude Code: it starts as a session does, does what it is told through a file, and ends with its input.
{QUOTED_COMMAND} session-start >>"$HOME/said-$SOT_WORKSPACE" 2>&1
echo ready
while read -r line; do
  sh -c "$line" >>"$HOME/said-$SOT_WORKSPACE" 2>&1
  echo "done: $line"
done
"""


@pytest.fixture
def daemons(joined: CliSandbox) -> Iterator[Daemons]:
    """Return the daemons of a box on which `claude` is a program that starts a session."""
    bin_folder = joined.comm.parent / "home" / ".local" / "bin"
    bin_folder.mkdir(parents=True)
    (bin_folder / "claude").write_text(AGENT)
    (bin_folder / "claude").chmod(0o755)
    joined.env["PATH"] = f"{bin_folder}:{joined.env['PATH']}"  # the real one may be installed
    found = Daemons(joined)
    yield found
    try:
        if found.started and found.started[-1].poll() is None:
            for row in rows(found):
                asked(found.socket, "workspace.destroy", {"workspace_id": row["workspace_id"]})
    finally:
        found.close()


def rows(daemons: Daemons) -> list[dict[str, Any]]:
    found = asked(daemons.socket, "workspace.list", {})["workspaces"]
    assert isinstance(found, list)
    return found


def said(daemons: Daemons, slug: str) -> str:
    file = daemons.box.comm.parent / "home" / f"said-{slug}"
    return file.read_text() if file.exists() else ""


def project(daemons: Daemons, name: str) -> Path:
    folder = daemons.box.comm.parent / "work" / name
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["git", "init", "-q", folder], check=True)
    return folder


def spawned(daemons: Daemons, name: str) -> str:
    """Start a row by the verb, and wait until its session has declared its handle; return the row's id."""
    code, out, err = daemons.box.run("spawn", str(project(daemons, name)), "--agent", "claude")
    assert code == 0, (out, err)
    until(lambda: any(row["agent_handle"] == f"{name}-box" for row in rows(daemons)), f"@{name}-box is declared")
    return next(str(row["workspace_id"]) for row in rows(daemons) if row["agent_handle"] == f"{name}-box")


def types(daemons: Daemons, row: str, line: str) -> None:
    """Type a line into a row, as a script does."""
    import base64

    data = base64.b64encode(line.encode()).decode()
    answer = asked(daemons.socket, "pty.input", {"workspace_id": row, "data_b64": data, "enter": True})
    assert answer == {"ok": True, "runtime": "capsule", "bytes": len(line), "enter": "sent"}


def test_session_of_a_spawned_row_alone_holds_its_handle_until_despawned(daemons: Daemons) -> None:
    daemons.serve()
    box = daemons.box
    row = spawned(daemons, "docs")
    assert box.read_registry()["agents"]["docs-box"]["workspace_id"] == row
    # From outside it can be written to, and neither taken nor removed.
    assert box.run("send", "@docs-box", "hi") == (0, b"  filed -> @docs-box\n", b"")
    code, _, err = box.run("join", "--name", "docs-box")
    assert code == 1
    assert err.decode() == (
        f"comm-join.sh: REFUSING to join: @docs-box is held by a row (row {row}); a session outside any row cannot "
        "join as it\n"
    )
    assert box.run("leave", "--name", "docs-box")[0] == 1
    # From inside it reads and sends.
    types(daemons, row, f"{QUOTED_COMMAND} poll; {QUOTED_COMMAND} send @alpha-box 'from inside'")
    until(lambda: "filed -> @alpha-box" in said(daemons, "docs"), "the session sends")
    assert "] hi" in said(daemons, "docs")
    assert b"from inside" in (box.comm / "inbox" / "alpha-box.jsonl").read_bytes()
    lines = asked(daemons.socket, "pty.screen", {"workspace_id": row})["lines"]
    assert isinstance(lines, list)
    assert "ready" in lines
    assert box.run("despawn", "docs")[0] == 0
    assert "docs-box" not in box.read_registry()["agents"]
    assert rows(daemons) == []


def test_row_keeps_its_handle_after_a_daemon_kill_and_a_newer_declaration_moves_it(
    daemons: Daemons,
) -> None:
    first = daemons.serve()
    box = daemons.box
    docs = spawned(daemons, "docs")
    web = spawned(daemons, "web")
    first.send_signal(signal.SIGKILL)
    first.wait()
    daemons.serve()
    assert {row["workspace_id"]: row["agent_handle"] for row in rows(daemons)} == {docs: "docs-box", web: "web-box"}
    until(lambda: {row["phase"] for row in rows(daemons)} == {"ready"}, "both rows are adopted")
    held = asked(daemons.socket, "agent.join", {"workspace_id": "", "handle": "docs-box"})
    assert (held["code"], held["held_by_row"]) == ("held_by_row", docs)
    # The other row's session takes the handle over.
    types(daemons, web, f"{QUOTED_COMMAND} join --name docs-box")
    until(
        lambda: {row["workspace_id"]: row["agent_handle"] for row in rows(daemons)} == {docs: "", web: "docs-box"},
        "the handle is the other row's",
    )
    held = asked(daemons.socket, "agent.join", {"workspace_id": "", "handle": "docs-box"})
    assert held["held_by_row"] == web
    # What a row declared outlives the daemon's own end, too.
    daemons.started[-1].send_signal(signal.SIGTERM)
    assert daemons.started[-1].wait(60) == 0
    daemons.serve()
    assert {row["workspace_id"]: row["agent_handle"] for row in rows(daemons)} == {docs: "", web: "docs-box"}
    assert json.loads((box.comm / "registry.json").read_text())["agents"]["docs-box"]["workspace_id"] == web


def test_done_is_cleared_when_the_user_views_the_row_but_not_by_a_mere_read(daemons: Daemons) -> None:
    """WRK-18: `done` is cleared only when a person views the row."""
    daemons.serve()
    box = daemons.box
    row = spawned(daemons, "docs")
    types(daemons, row, f"{QUOTED_COMMAND} status done 'all built'")
    until(lambda: box.read_registry()["agents"]["docs-box"].get("done"), "it is done")
    (listed,) = rows(daemons)
    assert (listed["agent_state"], listed["agent_summary"]) == ("done", "all built")
    assert asked(daemons.socket, "workspace.activate", {"workspace_id": "docs"}) == {"workspace_id": row}
    assert box.read_registry()["agents"]["docs-box"]["done"] is True
    assert asked(daemons.socket, "workspace.activate", {"workspace_id": "docs", "read": True}) == {"workspace_id": row}
    entry = box.read_registry()["agents"]["docs-box"]
    assert ("done" in entry, entry["state"], entry["summary"]) == (False, "idle", "all built")


def test_user_only_command_from_a_rows_session_is_refused(daemons: Daemons) -> None:
    """Our own op `tui.do` is a person's: a process in a row is shown to be none, whatever it says."""
    daemons.serve()
    row = spawned(daemons, "docs")
    program = daemons.box.comm.parent / "ask.py"
    program.write_text(
        "import os, socket\n"
        "from tests.support.control_client import hello, request\n"
        "one = socket.socket(socket.AF_UNIX); one.connect(os.environ['SOT_SOCKET'])\n"
        "ask = request('tui.do', {'command': 'clear_done', 'fields': {'handle': 'docs-box'}})\n"
        "one.sendall(hello(host='box') + ask); one.settimeout(60)\n"
        "data = b''\n"
        "while b'tui.do' not in data: data += one.recv(65536)\n"
        "print(data.decode())\n"
    )
    root = Path(__file__).parents[3]
    types(daemons, row, f"PYTHONPATH={shlex.quote(str(root))} {QUOTED_PYTHON} {program}")
    until(lambda: "tui.do" in said(daemons, "docs"), "it is answered")
    assert '"code":"not_a_person"' in said(daemons, "docs")
    assert "it runs in a terminal that sot-tui started" in said(daemons, "docs")


@pytest.mark.root
def test_files_of_a_daemon_and_its_rows_have_their_modes_and_exclude_other_accounts(
    daemons: Daemons,
) -> None:
    """LAY-18: folders get mode 0700 and files 0600, even under a permissive umask."""
    was = os.umask(0)
    try:
        daemons.serve()
        row = spawned(daemons, "docs")
        asked(daemons.socket, "comm.file", {"from": "a", "to": "docs-box", "text": "hi"})
    finally:
        os.umask(was)
    base = daemons.box.comm.parent
    ours = [base / "comm", base / "state" / "sot", base / "run" / "sot", base / "config" / "sot"]
    paths = [path for top in ours for path in (top, *top.rglob("*"))]
    assert any(row in path.name for path in paths)
    open_to_others = [
        f"{path.relative_to(base)} {stat.S_IMODE(path.lstat().st_mode):o}"
        for path in paths
        if path.lstat().st_mode & 0o077 and path.relative_to(base).parts[:2] != ("comm", "bin")
    ]
    assert not open_to_others
    for path in (base, *(base / name for name in ("comm", "state", "run"))):
        path.chmod(0o755)  # only what is ours keeps another account out
    program = (
        "import os, socket, sys\n"
        "os.setgroups([]); os.setgid(65534); os.setuid(65534)\n"
        "for path in sys.stdin.read().split('\\0'):\n"
        "    for what in ('rb', 'r+b', 'list', 'connect'):\n"
        "        try:\n"
        "            if what == 'list': os.listdir(path)\n"
        "            elif what == 'connect': socket.socket(socket.AF_UNIX).connect(path)\n"
        "            else: open(path, what)\n"
        "            print(what, path)\n"
        "        except OSError: pass\n"
    )
    told = "\0".join(str(path) for path in paths if path != base / "comm")
    ran = subprocess.run([sys.executable, "-I", "-c", program], input=told.encode(), capture_output=True, check=False)
    assert (ran.stdout, ran.stderr) == (b"", b"")


def test_variables_meant_for_the_daemon_do_not_leak_into_its_rows(daemons: Daemons) -> None:
    """Variables meant for the daemon do not leak into its rows."""
    daemons.serve(NOTIFY_SOCKET="/nowhere", STEWARD_KEY="secret", LISTEN_FDS="3", SOT_RELAY_ENDPOINT="ssh:hub")
    row = spawned(daemons, "docs")
    types(daemons, row, "env")
    until(lambda: "SOT_WORKSPACE_ID" in said(daemons, "docs"), "it says its environment")
    environ = dict(line.partition("=")[::2] for line in said(daemons, "docs").splitlines())
    assert environ["SOT_SOCKET"] == str(daemons.socket)
    assert environ["SOT_WORKSPACE_ID"] == row
    assert environ["SOT_COMM_HOME"] == str(daemons.box.comm)
    assert os.path.basename(environ["SOTD_BIN"]) == "sotd"
    assert not {"NOTIFY_SOCKET", "STEWARD_KEY", "LISTEN_FDS"} & environ.keys()
