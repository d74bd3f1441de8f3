"""Wherever it is installed, it finds its commands, writes hooks that last, and says what keeps them from running."""

import json
import os
import shutil
import sys
import sysconfig
from pathlib import Path

import pytest

from sot_tui.agents import catalog
from sot_tui.base import program
from sot_tui.cli import dispatch
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.terminals import launch
from sot_tui.engine.terminals.environment import agent_environment
from sot_tui.engine.terminals.environment.agent_shell import AgentShell
from sot_tui.engine.terminals.row import Row
from sot_tui.setup import services
from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.isolation import SYSTEM_PATH


def write(name, text=""):
    path = Path.home() / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o700)
    return path


@pytest.fixture
def run(capfd, monkeypatch):
    write("project/.git/HEAD")
    monkeypatch.chdir(write("project/src/file").parent)
    for key, table in catalog.WITH_HOOKS.items():
        moved = table.replace(managed_settings=tuple(f"{Path.home()}{path}" for path in table.managed_settings))
        monkeypatch.setitem(catalog.WITH_HOOKS, key, moved)
        monkeypatch.setitem(catalog.BUILT_IN, key, moved)
    return lambda line: (dispatch.main(line.split()), "".join(capfd.readouterr()))


@pytest.fixture
def install_in(monkeypatch):
    def install(folder):
        write(f"{folder}/bin/sotd")
        monkeypatch.setattr(sys, "argv", [str(write(f"{folder}/bin/sot-tui"))])
        return Path(sys.argv[0])

    return install


@pytest.mark.parametrize("cache", [".cache/uv", "Library/Caches/pipx", "tagged"])
@pytest.mark.guard
def test_install_run_from_a_cache_writes_nothing(run, install_in, cache):
    write("tagged/CACHEDIR.TAG")
    install_in(f"{cache}/env")
    before = set(Path.home().parent.rglob("*"))
    for line in ("hooks install --agent claude", "service install"):
        code, said = run(line)
        assert (code, said.count("\n"), "pipx install" in said) == (1, 1, True)
    assert set(Path.home().parent.rglob("*")) == before
    assert "runs from the cache" in run("doctor")[1]


@pytest.mark.guard
def test_hooks_installed_from_an_activated_environment_work_under_any_path(run, install_in, monkeypatch):
    write("env/CACHEDIR.TAG")
    write("env/pyvenv.cfg")
    own = install_in("env")
    link = write(".local/bin/other").with_name("sot-tui")
    link.symlink_to(own)
    monkeypatch.setenv("PATH", str(own.parent))
    code, said = run("hooks install --agent claude")
    assert (code, str(link) in said, said.count("\n") < 8) == (0, True, True)
    for path in (link.parent, SYSTEM_PATH):
        monkeypatch.setenv("PATH", str(path))
        assert run("hooks status")[0] == 0


@pytest.mark.parametrize("called", ["sot-tui", "sotd", "__main__.py"])
def test_commands_that_pip_put_outside_the_path_are_found(install_in, monkeypatch, called):
    own = install_in(".local")
    monkeypatch.setattr(sys, "argv", [str(own.with_name(called))])
    monkeypatch.setattr(sys, "executable", "/nowhere/python")
    monkeypatch.setattr(sys, "base_prefix", sys.prefix)
    monkeypatch.setitem(sysconfig.get_config_vars(), "userbase", str(own.parents[1]))
    monkeypatch.setenv("PATH", "/nowhere")
    assert services.find_sotd_executable() == f"{own.parent}/sotd"
    assert agent_environment.make_engine_paths("", "", "").program == str(own.parent)
    assert program.qualify_program_path_in_command("sotd run", os.environ) == f"{own.parent}/sotd run"
    assert program.build_add_to_path_command(os.environ).startswith("export ")


@pytest.mark.parametrize(
    ("agent", "name", "text"),
    [
        ("claude", ".claude/settings.json", '{"disableAllHooks": true}'),
        ("claude", ".claude/settings.json", '{"env": {"SOT_COMM_HOOKS": "off"}}'),
        ("claude", ".claude-auth/work/settings.json", '{"disableAllHooks": true}'),
        ("claude", "project/.claude/settings.local.json", '{"disableAllHooks": true}'),
        ("claude", "etc/claude-code/managed-settings.json", '{"allowManagedHooksOnly": true}'),
        ("claude", "etc/claude-code/managed-settings.d/1.json", '{"disableAllHooks": true}'),
        ("codex", ".codex/config.toml", "[features]\nhooks = false"),
        ("codex", "etc/codex/requirements.toml", "allow_managed_hooks_only = true"),
        ("gemini", ".gemini/settings.json", '{"hooksConfig": {"enabled": false}}'),
        ("copilot", ".copilot/settings.json", '{"disableAllHooks": true}'),
    ],
)
def test_every_report_names_the_file_whose_setting_disables_the_hooks(run, agent, name, text):
    path = write(name, text)
    for line, wanted in (
        (f"hooks install --agent {agent}", 0),
        ("hooks status", 1),
        ("hooks status --json", 1),
        ("doctor", 0),
    ):
        code, said = run(line)
        assert (code, said.count(f"{path} switches hooks off")) == (wanted, 1)
    path.unlink()
    assert (run("hooks install")[0], run("hooks status")[0]) == (0, 0)


def test_every_hooks_command_covers_a_second_account(run):
    run("hooks install --agent claude")
    settings = write(".claude-auth/work/settings.json", "{}")
    assert run("hooks status")[0] == 1
    assert "warn  Claude Code hooks (account work)" in run("doctor")[1]
    assert (run("hooks install")[0], run("hooks status")[0]) == (0, 0)
    shutil.rmtree(settings.parent / "skills/sot-comm")
    assert "warn  Claude Code files (account work)" in run("doctor")[1]
    run("hooks uninstall")
    assert (settings.read_text(), settings.with_name("skills").exists()) == ("{}", False)


@pytest.mark.guard
def test_row_with_a_new_account_gets_hooks_unless_they_are_unwanted(run, monkeypatch):
    write(".local/bin/claude")

    def start(account):
        folder = write(f".claude-auth/{account}/login").parent
        row = Row(id="ws-a", slug="a", label="a", root=os.getcwd(), created=0, agent="claude", account=account)
        launch.prepare_launch(
            get_current_comm_home(),
            row,
            AgentShell.without_shell(os.environ),
            agent_environment.make_engine_paths("", "box", ""),
            resumes=False,
        )
        return (folder / "skills").exists() and "hooks" in json.loads((folder / "settings.json").read_text())

    assert not start("early")
    run("hooks install --agent claude")
    assert start("late")
    monkeypatch.setenv("CLAUDE_CONFIG_DIR", f"{Path.home()}/.claude-auth/late")
    run("hooks uninstall")
    monkeypatch.delenv("CLAUDE_CONFIG_DIR")
    assert (start("early"), start("late")) == (True, False)


@pytest.mark.guard
def test_remedy_is_named_if_the_sandbox_blocks_messages(run, monkeypatch):
    monkeypatch.setattr(os, "environ", {**os.environ, "CODEX_THREAD_ID": "1"})
    assert "sandbox" not in run("poll")[1]
    monkeypatch.setattr(os, "access", lambda _path, mode, **_: mode != os.W_OK)
    assert "Run it again outside the sandbox" in run("poll")[1]


@pytest.mark.parametrize("library", ["textual-6.1.0", "pyte-0.8.0", "rich-13.0.0"])
def test_dashboard_reports_a_library_replaced_by_another_program_in_one_sentence(run, comm_home, monkeypatch, library):
    name, version = library.split("-")
    write(f"site/{library}.dist-info/METADATA")
    site = write(f"site/{name}.py").parent
    box = CliSandbox(comm_home.parent)
    # The command puts the folders of PYTHONPATH last, so the library is placed as an installer's start-up file would.
    start_up = write("start-up/sitecustomize.py")
    start_up.write_text(f"import sys; sys.path.insert(0, {str(site)!r})")
    box.env["PYTHONPATH"] = str(start_up.parent)
    box.env["TEXTUAL_DRIVER"] = "textual.drivers.headless_driver:HeadlessDriver"
    code, _, said = box.run(real=True)
    assert (code, said.count(b"\n")) == (1, 1)
    assert all(word in said.decode() for word in (name, version, "pipx install"))
    assert "libraries:" not in run("doctor")[1]
    monkeypatch.syspath_prepend(site)
    assert f"libraries: it needs {name}" in run("doctor")[1]
