import subprocess

import pytest

from sot_tui.git import checkout
from sot_tui.git.branches import landed
from sot_tui.git.runner import GitReader
from tests.worktrees.e2e.test_worktrees import PERSON

SHELL_FUNCTIONS = """\
set -e
save() { printf '%s\\n' "$2" >"$1"; git add -A; git commit -qm "Write $2 to $1"; }
edit() { sed "$1s/.*/$2/" long >long.new; mv long.new long; git commit -qam "Put $2 in line $1"; }
squash() { git merge -q --squash "$1" >/dev/null; git commit -qm "${2:-Squash}"; }
"""


class ScriptedRepository:
    """A repository `shop` on main, changed by shell scripts. Other checkouts are created next to it."""

    def __init__(self, parent):
        self.parent = parent
        self.top = parent / "shop"
        self.top.mkdir()
        self.sh("git init -qb main --template=; seq 30 >long; echo '*.o' >.gitignore; save one 1")

    def sh(self, script, at="shop"):
        result = subprocess.run(
            ["sh", "-c", SHELL_FUNCTIONS + script], cwd=self.parent / at, capture_output=True, text=True, check=False
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout.strip()

    def add_origin(self):
        """Publish main to a bare `origin`, and clone that as a colleague's checkout `team`."""
        self.sh("git clone -q --bare . ../origin; git remote add origin ../origin; git fetch -q")
        self.sh("git branch -qu origin/main; git clone -q ../origin ../team")

    def checkout(self, at):
        return checkout.find_checkout(str(self.parent / at))

    def compare(self, branch, target="main", **options):
        tip = self.sh(f"git rev-parse {branch}")
        return landed.compare_commit_with_target_branch(GitReader(str(self.top)), target, tip, branch, **options)


@pytest.fixture
def shop(tmp_path, monkeypatch):
    for name, value in PERSON.items():
        monkeypatch.setenv(name, value)
    return ScriptedRepository(tmp_path.resolve())
