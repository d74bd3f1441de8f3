"""The first day goes on to the merge, in real projects with dependencies and a `.env`, without any `git config`."""

import json
import os
import subprocess

import pytest

from tests.system.live.fake_api import ToolCall
from tests.system.live.first_day import NewUser, Shell, install_wheel

pytestmark = [pytest.mark.live, pytest.mark.timeout(900)]
INSTALL_SECS = 300
PYTHON = {
    ".gitignore": ".env\n.venv/\n__pycache__/\n",
    ".env": "LIMIT=25\n",
    "pyproject.toml": '[project]\nname = "shop"\nversion = "1"\n',
    "src/shop/__init__.py": "TAX = 19\n",
    "tests/test_tax.py": 'import shop\n\ndef test_tax():\n    assert shop.TAX < int(open(".env").read()[6:])\n',
}
NODE = {
    ".gitignore": ".env\nnode_modules/\n",
    "package.json": json.dumps({"private": True, "workspaces": ["packages/*"]}),
    "packages/tax/package.json": json.dumps({"name": "@shop/tax", "version": "1.0.0"}),
    "packages/tax/index.js": "module.exports = 19\n",
    "packages/web/package.json": json.dumps(
        {"name": "@shop/web", "dependencies": {"@shop/tax": "*"}, "scripts": {"test": "node test.js"}}
    ),
    "packages/web/.env": "LIMIT=25\n",
    "packages/web/test.js": 'const limit = require("fs").readFileSync(".env", "utf8").slice(6)\n'
    'require("assert")(require("@shop/tax") < limit)\n',
}
PROJECTS = {
    "python": (PYTHON, "python3 -m venv .venv && .venv/bin/pip install -qe .", "src/shop/__init__.py", "pytest -q"),
    "npm": (NODE, "npm install", "packages/tax/index.js", "npm test -w @shop/web"),
}


@pytest.fixture(scope="module")
def commands(tmp_path_factory):
    return install_wheel(tmp_path_factory.mktemp("installed"))


@pytest.fixture
def user(machine, set_up, commands):
    api = set_up("claude")
    machine.write(".claude/settings.json", {"permissions": {"allow": ["Bash(sh edit:*)"]}})
    machine.write(".gitconfig", "[user]\nname = Test\nemail = test@example.org\n")
    machine.write(".npmrc", "audit=false\nfund=false\nupdate-notifier=false\n")
    terminal = Shell(machine, commands)
    yield NewUser(terminal, "claude", api)
    terminal.tmux("kill-server")


@pytest.mark.parametrize("kind", PROJECTS)
def test_first_merge(user, machine, kind):
    def shell(command):
        return subprocess.check_output(command, shell=True, cwd=machine.project, text=True)

    def sees(text):
        screen.until(lambda: screen.has_text(text), text, INSTALL_SECS)

    def merge_when_finished():
        sees("Finished")
        screen.press("M")
        sees("Yes, merge (y)")
        screen.press("C-s")

    screen = user.terminal
    (files, install, source, tests) = PROJECTS[kind]
    edit = f'perl -pi -e "s/\\d+/$1/" {source}; {tests}; echo $? >>{machine.folder}/agent-saw\n'
    for name, text in {**files, "edit": edit}.items():
        (machine.project / name).parent.mkdir(parents=True, exist_ok=True)
        (machine.project / name).write_text(text)
    shell(f"git checkout -qb main; git add . && {install} && git add '*.json' 2>/dev/null; git commit -qm First")
    dependencies = "find .venv node_modules -not -type d -not -name '*.pyc' -ls 2>/dev/null; git status --short"
    before = shell(dependencies)
    assert "shop" in before
    user.api.calls |= {f"to {tax} percent": ToolCall("Bash", {"command": f"sh edit {tax}"}) for tax in (21, 99)}
    screen.press("test -d .venv && . .venv/bin/activate", "Enter")
    user.open_dashboard()

    screen.press("n")
    sees("in this folder")
    user.write("Please raise the tax to 21 percent")
    screen.press("Tab", "Tab", "Tab", "Right")  # past the agent and the folder, to a new worktree
    sees("wt/raise-tax-21")
    screen.press("C-s")
    sees("Yes, accept (y)")
    screen.press("C-s")
    merge_when_finished()
    screen.until(
        lambda: "Removed its worktree" in (text := screen.text()) and "in background" not in text,
        "the list",
        INSTALL_SECS,
    )

    screen.press("n")
    sees("in a new worktree")
    user.write("Raise the tax to 99 percent")
    screen.press("C-s")
    merge_when_finished()
    sees("Ask it to fix")
    screen.press("Escape")
    screen.wait_for_text_gone("Ask it to fix")
    screen.press("x")
    sees("Discard (D)")
    screen.press("Left", "Enter")
    sees("Discarded wt/raise-tax-99")
    screen.press("L")
    sees("esc close")
    screen.wait_for_text_gone("not merged")

    user.expect_prompts()
    assert (machine.folder / "agent-saw").read_text() == "0\n1\n", "each agent tested its own code"
    assert shell("git log --format=%s") == "Raise the tax to 21 percent\nFirst\n"
    assert shell("git show --format= --name-only; git branch") == f"{source}\n* main\n"
    assert os.listdir(machine.folder / "worktrees") == []
    assert shell(dependencies) == before
