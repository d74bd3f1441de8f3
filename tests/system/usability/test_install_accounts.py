"""From install to removal on a fresh account, by docs/guide/getting-started.md: `make torture PART=install`.

An account is an unused user id with an empty home. Of the dashboard only a project's name, `n`, Esc and `q` are used.
The test needs root and micromamba. It installs with pip, pipx and uv, and from a git address.
"""

import itertools
import os
import pwd
import re
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress

import pexpect
import pyte
import pytest

from sot_tui.base import processes
from tests.support.polling import until
from tests.system.usability.source_clone import ROOT, clone, commit

pytestmark = [
    pytest.mark.torture,
    pytest.mark.install,
    pytest.mark.timeout(1800),
    pytest.mark.root,
    pytest.mark.needs("micromamba"),
]

PAGE = (ROOT / "docs/guide/getting-started.md").read_text()
TOOLS = {"wheel": "pip", "pipx": "pipx", "uv": "uv", "git": "pip"}
PYTHON = "3.15"
OUTSIDE = dict(os.environ)
"""The environment before a test turns it away: micromamba's cache, and how packages are reached."""
AGENT = "echo $$ >> started; while sleep 0.2; do rm look 2> /dev/null && sot-tui poll >> got; done"
TABLE = f'program = "sh"\nstart = ["-c", "{AGENT}"]'


class Account:
    def __init__(self, folder, path):
        taken = {one.pw_uid for one in pwd.getpwall()}
        ids = itertools.count(30000 + os.getpid() % 30000)
        self.uid = next(uid for uid in ids if uid not in taken and not os.path.exists(f"/tmp/sot-{uid}"))
        self.home = folder / "anna"
        self.home.mkdir(mode=0o700)
        os.chown(self.home, self.uid, self.uid)
        self.env = {
            name: value for name, value in OUTSIDE.items() if re.match(r"(?i)pip_|ssl_|uv_.*index|.*_proxy$", name)
        }
        self.env |= {"HOME": str(self.home), "USER": "anna", "SHELL": "/bin/sh", "LANG": "C.UTF-8"}
        self.env |= {"TERM": "xterm-256color", "PATH": path.replace("~", str(self.home))}

    def become(self):
        os.setgroups([])
        os.setgid(self.uid)
        os.setuid(self.uid)

    def run(self, line, *, check=True):
        line = re.sub(r"(?m)(^|&& )(?=sot-tui|sotd)", r"\1~/.local/bin/", line)
        how = {"cwd": self.home, "env": self.env, "preexec_fn": self.become}
        ran = subprocess.run(["sh", "-c", line], input="", capture_output=True, text=True, check=False, **how)
        assert not (check and ran.returncode), f"{line}\n{ran.stdout}{ran.stderr}"
        return ran.stdout

    def pids(self):
        return [
            pid
            for pid in processes.list_all_pids()
            if processes.read_selected_env_vars(pid, ["HOME"]) == {"HOME": str(self.home)}
        ]

    def temporary(self):
        return self.run(f"find /tmp -maxdepth 1 -uid {self.uid}", check=False).split()

    @contextmanager
    def dashboard(self):
        """Open it, give what reads its screen and what types, and quit when the project is shown."""
        screen = pyte.Screen(120, 35)
        stream = pyte.ByteStream(screen)
        how = {"cwd": self.home, "env": self.env, "preexec_fn": self.become, "dimensions": (35, 120), "timeout": 120}
        with pexpect.spawn(f"{self.home}/.local/bin/sot-tui", **how) as child:

            def text():
                with suppress(pexpect.TIMEOUT, pexpect.EOF):
                    while True:
                        stream.feed(child.read_nonblocking(65536, 0))
                return "\n".join(screen.display).strip()

            until(lambda: text() and self.is_served(), text)
            yield text, child.send
            until(lambda: "Orchard" in text(), text)
            child.send("q")
            child.expect(pexpect.EOF)
            assert child.wait() == 0, child.before
            until(self.is_served, lambda: child.before[-500:])

    def is_served(self):
        return self.run("sotd stdio-bridge && echo yes", check=False)

    def message(self, words):
        until(lambda: "@Orchard-own" in self.run("sot-tui list"))
        self.run(f"cd Desk && sot-tui send @Orchard-own {words} && touch ../Orchard/look")
        until(lambda: words in self.run("cat Orchard/got", check=False))


@pytest.fixture
def anna(tmp_path, way):
    tmp_path.chmod(0o755)
    create = ["micromamba", "create", "-qy", "-p", tmp_path / "python", "-c", "conda-forge"]
    subprocess.run([*create, f"python={PYTHON}", TOOLS[way]], env=OUTSIDE, check=True)
    account = Account(tmp_path, f"{'' if way == 'wheel' else '~/.local/bin:'}{tmp_path}/python/bin:/usr/bin:/bin")
    yield account
    for pid in (*account.pids(), *account.pids()):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    account.run(f"rm -rf {' '.join(account.temporary())}")


def install_next_commit(anna, source, way, command):
    name = commit(source)
    if way == "git":
        anna.run(f"rm -rf Downloads && cp -r {source} Downloads")
        address = f"git+file://{anna.home}/Downloads"
    else:
        subprocess.run([sys.executable, "-m", "hatchling", "build", "-t", "wheel"], cwd=source, check=True)
        address = f"{source}/dist/*{name}*.whl"
    anna.run(command.replace("SOURCE", address))
    assert anna.run("sot-tui --version && sotd --version").count(f"+g{name}") == 2


@pytest.mark.parametrize("way", TOOLS)
def test_nothing_is_left_after_install_use_upgrade_and_removal(anna, tmp_path, way):
    install, upgrade, remove = re.findall(r"`(.*?)`", re.search(rf"(?m)^\| {TOOLS[way]} \|.*", PAGE)[0])
    undo, delete = re.findall(r"(?s)```sh\n(.*?)```", PAGE.partition("## Remove everything")[2])
    source = clone(tmp_path / "source")
    settings = '{\n  "model": "mine"\n}'
    anna.run(f"git init -q Orchard && git init -q Desk && mkdir .claude && printf '{settings}' > .claude/settings.json")
    install_next_commit(anna, source, way, install)
    assert f'"{PYTHON}.' in anna.run("sot-tui info --json")
    assert way == "uv" or (anna.home / ".local/share/man/man1/sot-tui.1").exists()
    anna.run(f"""mkdir -p .config/sot/agents && echo '{TABLE}' > .config/sot/agents/own.toml""")
    anna.run("sot-tui hooks install && sot-tui install && sot-tui service install && cd Desk && sot-tui join")

    with anna.dashboard() as (text, press):
        until(lambda: "Desk" in text(), text)
        before = set(text().split())
        press("n")
        until(lambda: len(set(text().split()) - before) > 3, text)
        press("\x1b")
        anna.run("sot-tui spawn Orchard --agent own --name Orchard-own")
        anna.message("first")
    with anna.dashboard():
        anna.message("returned")

    install_next_commit(anna, source, way, upgrade)
    anna.message("upgraded")
    anna.run("sotd stop && sot-tui hooks status && sot-tui doctor")
    with anna.dashboard():
        anna.message("restarted")
    assert len(anna.run("cat Orchard/started").split()) == 1

    undo = undo.replace("setup --remove", "setup --remove --yes")  # there is no terminal for its question
    anna.run(f"set -e\nsot-tui despawn @Orchard-own\n{undo}{remove}")
    until(lambda: not anna.pids(), lambda: [processes.read_arguments_or_process_name(pid) for pid in anna.pids()])
    anna.run(delete, check=False)
    not_ours = r"\./(Orchard|Desk|Downloads|\.cache|\.local/(state/pipx|pipx/logs))/"
    installers = r"\./\.local/(bin|lib|pipx|share/pipx|share/uv)/(?!.*sot(d|.tui))"
    left = anna.run("find . ! -type d -o -name '*sot*'").splitlines()
    assert [path for path in left if not re.match(f"{not_ours}|{installers}", path)] == ["./.claude/settings.json"]
    assert anna.run("cat .claude/settings.json") == settings
    assert [path for path in anna.temporary() if not path.startswith("/tmp/uv-")] == []
