"""The scripts as sessions run them: by their name, from the comm home's `bin/`, with this client on the box or not."""

import os
import subprocess
from pathlib import Path

import pytest

from sot_tui.setup.scripts import SCRIPTS
from tests.support.e2e.cli_sandbox import COMMAND, CliSandbox
from tests.support.isolation import SYSTEM_PATH
from tests.support.programs import QUOTED_COMMAND

pytestmark = pytest.mark.e2e


def run(box: CliSandbox, name: str, *words: str, **environ: str) -> tuple[int, str, str]:
    ran = subprocess.run(
        [str(box.comm / "bin" / name), *words],
        cwd=box.work,
        env={**box.env, "PATH": SYSTEM_PATH, **environ},
        capture_output=True,
        text=True,
        check=False,
        stdin=subprocess.DEVNULL,
    )
    return ran.returncode, ran.stdout, ran.stderr


def test_session_joins_sends_and_polls_through_the_installed_scripts(joined: CliSandbox) -> None:
    code, out, err = joined.run("install")
    assert (code, out) == (
        0,
        f"wrote {len(SCRIPTS)} of {len(SCRIPTS)} scripts to {joined.comm}/bin\n".encode(),
    )
    assert b"export PATH=" in err
    assert b"they run sot-tui" not in err  # it is found here, and more need not be said
    assert joined.run("install")[1] == f"all {len(SCRIPTS)} scripts are already in {joined.comm}/bin\n".encode()
    assert run(joined, "comm-send.sh", "@beta-box", "two  words 'q'", SOT_TUI_BIN=COMMAND)[:2] == (
        0,
        "  filed -> @beta-box\n",
    )
    assert b"two  words 'q'" in joined.sent
    assert run(joined, "comm-poll.sh", SOT_TUI_BIN=COMMAND) == (0, "No new messages.\n", "")
    assert run(joined, "comm-status.sh", "nonsense", SOT_TUI_BIN=COMMAND)[0] == 2
    beside = {"PATH": f"{Path(COMMAND).parent}:{SYSTEM_PATH}"}
    assert run(joined, "comm-list.sh", **beside)[:1] == (0,)


def test_script_prints_one_sentence_and_exits_1_if_sot_tui_is_not_installed(box: CliSandbox) -> None:
    code, _, err = box.run("install", env={**box.env, "PATH": SYSTEM_PATH})
    assert code == 0
    told = err.decode().splitlines()[-1]
    assert told.startswith("  they run sot-tui, which is not on your PATH: ")
    assert f"ln -s {QUOTED_COMMAND} ~/.local/bin/" in told
    said = "comm-poll.sh: sot-tui was not found on this box; install sot-tui here, or let SOT_TUI_BIN name it\n"
    assert run(box, "comm-poll.sh") == (1, "", said)
    named = "comm-poll.sh: /no/such was not found on this box; install sot-tui here, or let SOT_TUI_BIN name it\n"
    assert run(box, "comm-poll.sh", SOT_TUI_BIN="/no/such") == (1, "", named)


def test_command_called_by_a_scripts_name_runs_that_verb(joined: CliSandbox, tmp_path: Path) -> None:
    for name in ("comm-poll.sh", "comm-other.sh"):
        os.symlink(COMMAND, tmp_path / name)
    polled = subprocess.run(
        [tmp_path / "comm-poll.sh"], cwd=joined.work, env=joined.env, capture_output=True, check=False
    )
    assert (polled.returncode, polled.stdout) == (0, b"No new messages.\n")
    other = [str(tmp_path / "comm-other.sh"), "poll"]
    plain = subprocess.run(other, cwd=joined.work, env=joined.env, capture_output=True, check=False)
    assert plain.stdout == b"No new messages.\n"


def test_install_over_another_client_prints_one_sentence_and_exits_1(box: CliSandbox) -> None:
    (box.comm / "bin").mkdir(parents=True)
    (box.comm / "bin" / "comm-join.sh").write_text("#!/bin/sh\n")
    code, out, err = box.run("install")
    assert (code, out) == (1, b"")
    assert err.startswith(f"sot-tui install: {box.comm}/bin has another program's scripts".encode())
    assert err.count(b"\n") == 1
    assert box.run("install", "--force")[0] == 0
    assert box.run("install", "--what")[0] == 2


def test_requested_steward_runs_only_the_notifier(box: CliSandbox) -> None:
    code, out, _ = box.run("install", "--steward")
    assert (code, out) == (
        0,
        f"wrote {len(SCRIPTS) + 1} of {len(SCRIPTS) + 1} scripts to {box.comm}/bin\n".encode(),
    )
    assert run(box, "steward", "notify", "--dry-run", "x", SOT_TUI_BIN=COMMAND) == (
        0,
        "",
        "steward notify: does not accept positional arguments\n",
    )
    code, told, _ = run(box, "steward", "session-metadata", "--harness=pi", "--session-id=s", SOT_TUI_BIN=COMMAND)
    assert (code, '"status":"missing"' in told) == (0, True)
    assert run(box, "steward", "notifyd", SOT_TUI_BIN=COMMAND)[0] == 1
    for words in ([], ["send"], ["install"]):
        said = "steward: this one knows notify, notifyd and session-metadata, and nothing else\n"
        assert run(box, "steward", *words, SOT_TUI_BIN=COMMAND) == (2, "", said)
    assert run(box, "steward", "notify")[:2] == (1, "")
    assert box.run("install")[1].startswith(b"all ")
    assert b"removed scripts that are no longer needed: steward\n" in box.run("install", "--no-steward")[1]
    assert not (box.comm / "bin" / "steward").exists()
    assert box.run("install", "--steward", "--no-steward")[0] == 2


@pytest.mark.guard
def test_steward_does_not_shadow_another_one_on_the_search_path(box: CliSandbox, tmp_path: Path) -> None:
    other = tmp_path / "steward"
    other.write_text("#!/bin/sh\n")
    other.chmod(0o755)
    path = {**box.env, "PATH": f"{box.comm}/bin:{tmp_path}:{box.env['PATH']}"}
    code, out, err = box.run("install", "--steward", "--force", env=path)
    assert (code, out) == (1, b"")
    said = f"sot-tui install: {other} is another program of that name and would be hidden; nothing was written\n"
    assert err == said.encode()
    assert not box.comm.exists()
    other.unlink()
    assert box.run("install", "--steward", env=path)[0] == 0
    assert box.run("install", "--steward", env=path)[0] == 0  # its own is no other
