"""A home folder as 59f187a left it after real work with Claude Code and Codex. The files in `data/` never change."""

import hashlib
import json
import os
import re
import sqlite3
import subprocess
import time
from contextlib import closing

import pytest

from sot_tui.base.process_proof import SystemProcessInfo
from tests.answers.questions import ntfy_server
from tests.compat.release import DATA
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.polling import until

COUPONS = "shop-wt-coupons-fixbox"
WORKTREE = "shop-wt-coupons"
OLD_ROOT = "/mnt/PLACEHOLDER"
FAKE_PROGRAM = r"""#!/bin/bash
# Records its arguments and environment. As claude it also writes a session file.
if [[ $0 = */gh ]]; then
  echo '[{"number":1,"url":"https://a.invalid/1","state":"OPEN","headRefName":"wt/coupons","statusCheckRollup":[]}]'
  exit
fi
test -t 0 || exit 1
if [[ $0 = */claude && " $* " =~ " --resume "([^ ]+) ]]; then
  mkdir -p ~/.claude/sessions
  printf '{"sessionId":"%s","cwd":"%s","status":"idle"}' "${BASH_REMATCH[1]}" "$PWD" >~/.claude/sessions/$$.json
fi
mkdir -p ~/starts; { echo "$*"; env; echo END; } >~/starts/"${PWD##*/}"
exec -a "${0##*/}" cat
"""


def sha(text):
    return hashlib.sha256(text.encode()).hexdigest()


def adapt_search_index(home, ids, adapt):
    """Make the stored index match the unpacked conversations, so that it is used and not rebuilt."""
    state = home / ".local/state/sot/tui"
    with closing(sqlite3.connect(state / "conversations-1.sqlite")) as index, index:
        for row, name in ids["index"].items():
            stat = next(home.glob(f".c*/**/{name}")).stat()
            ((messages,),) = index.execute("select messages from files where id = ?", [row])
            version = hash((stat.st_ino, stat.st_size, stat.st_ctime_ns))
            index.execute("update files set version = ?, messages = ? where id = ?", [version, adapt(messages), row])


def unpack(root):
    """Unpack the fixture into `root`/home as if it had been written there a moment ago, and return its ids."""
    subprocess.run(["tar", "--no-same-owner", "-xpmzf", DATA / "59f187a/state.tar.gz"], cwd=root, check=True)
    home = root / "home"
    state = root / "home/.local/state/sot/tui"
    now = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(time.time() - 1))
    replacements = {
        OLD_ROOT: str(root),
        OLD_ROOT.replace("/", "-"): re.sub("[^A-Za-z0-9]", "-", str(root)),
        "/mnt/venv/bin/sot-tui": os.path.realpath(COMMAND),
        "/mnt/bin": f"{home}/.local/bin",
        "0123456789abcdef" * 2: SystemProcessInfo().machine_id(),
    }

    def adapt(text):
        return re.sub("|".join(map(re.escape, replacements)), lambda match: replacements[match[0]], text)

    for path in filter(os.path.isfile, list(home.rglob("*"))):
        try:
            old = path.read_bytes().decode()
        except UnicodeDecodeError:
            continue
        text = re.sub(r'("last_seen": *"|"timestamp":")[-\dT:]{19}', rf"\g<1>{now}", adapt(old))
        if seal := re.fullmatch(r"(?s)(.*)(<!-- written by sot-tui hooks install; sha256 )\w+( -->\n)", text):
            text = seal[1] + seal[2] + sha(seal[1]) + seal[3]
        if text != old:
            path.write_bytes(text.encode())
    for path in list(home.glob(".claude/projects/*")):
        path.rename(path.with_name(adapt(path.name)))
    for folder, subject, length in (
        (state, "/home/.sot-comm", 16),
        (state / "reviews", f"/home/src/worktrees/{WORKTREE}", 16),
        (state / "set-ups", "/home/src/shop/.git/worktrees\0mkdir built && echo set up > built/stamp", 64),
    ):
        (folder / sha(OLD_ROOT + subject)[:length]).rename(folder / sha(f"{root}{subject}")[:length])
    (home / ".sot-comm/inbox-lock-manager").unlink()  # it names a file system
    ids = json.loads((root / "ids.json").read_text())
    adapt_search_index(home, ids, adapt)
    return ids


@pytest.fixture
def stored(machine, monkeypatch):
    """Return a machine with that release's home folder and fake agents. Its pushes go to a local server."""
    for name in ("SOT_COMM_HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME"):
        monkeypatch.delenv(name)
    for name in ("SOT_SELF_HOST", "SOT_COMM_TEST_HOST"):
        monkeypatch.setenv(name, "fixbox")
    machine.ids = unpack(machine.folder)
    for name in ("claude", "codex", "robin", "gh"):
        machine.write(f".local/bin/{name}", FAKE_PROGRAM).chmod(0o700)
    for name in ("sot-tui", "sotd"):
        (machine.home / ".local/bin" / name).symlink_to(os.path.join(os.path.dirname(COMMAND), name))
    with ntfy_server.serving() as server:
        monkeypatch.setenv("STEWARD_NTFY_URL", server.url)
        monkeypatch.setenv("STEWARD_NTFY_TOKEN", ntfy_server.TOKEN)
        yield machine
        machine.stop()


def read_agent_start(machine, folder):
    """Return the arguments and the environment of the agent in a folder, as text."""
    path = machine.home / "starts" / folder
    until(lambda: path.exists() and path.read_text().endswith("END\n"), lambda: f"no agent started in {folder}")
    return path.read_text()
