"""Which names of `sot-tui` are sure to run only our code."""

import os
import subprocess

import pytest

from sot_tui.agents.talk import poll_command, trusted_program
from sot_tui.agents.talk.trusted_program import WritableFolders
from sot_tui.base import paths, program

pytestmark = pytest.mark.guard

ENVIRON = {"HOME": "/home/ann", "XDG_STATE_HOME": "/state"}
OWN = "/own/sot-tui"
LAUNCHER = trusted_program.get_launcher_path(ENVIRON)
LAUNCHER_FOLDER = os.path.dirname(LAUNCHER)
SCRIPTS = f"{paths.tui_state_folder(ENVIRON)}/bin"
SHOP = WritableFolders(("/shop",))


@pytest.fixture
def installed(monkeypatch):
    """Real folders may be below /tmp, so these are made up."""
    programs = {OWN, "/other/sot-tui", "/other/comm-poll.sh", f"{SCRIPTS}/comm-poll.sh"}
    monkeypatch.setattr(program, "stable_executable_path", lambda _: OWN)
    monkeypatch.setattr(program, "find_on_path", lambda name, env: "".join(programs & {f"{env['PATH']}/{name}"}))


@pytest.mark.parametrize(
    ("variables", "names"),
    [
        ({"PATH": "/own"}, ["sot-tui", OWN, LAUNCHER]),
        ({"PATH": "/other:/own"}, [OWN, LAUNCHER]),
        ({"PATH": "bin:/own"}, [OWN, LAUNCHER]),
        ({"PATH": ":/own"}, [OWN, LAUNCHER]),
        ({"PATH": "/shop/.venv/bin:/own"}, [OWN, LAUNCHER]),
        ({"PATH": f"{LAUNCHER_FOLDER}:/shop/.venv/bin"}, ["sot-tui", OWN, LAUNCHER]),
        ({"PATH": "/own", "PYTHONPATH": "/opt/lib"}, ["sot-tui", OWN, LAUNCHER]),
        ({"PATH": "/own", "PYTHONPATH": "/shop/src"}, [LAUNCHER]),
        ({"PATH": "/own", "PYTHONPATH": "/opt/lib:"}, [LAUNCHER]),
        ({"PATH": "/own", "PYTHONPATH": ""}, [LAUNCHER]),
        ({"PATH": "/own", "PYTHONPYCACHEPREFIX": "/shop/.cache"}, [LAUNCHER]),
        ({"PATH": f"{LAUNCHER_FOLDER}:/own", "PYTHONPATH": "."}, ["sot-tui", LAUNCHER]),
        ({"PATH": LAUNCHER_FOLDER, "XDG_STATE_HOME": "/shop/state"}, [OWN]),
        ({"PATH": "/own", "LD_LIBRARY_PATH": "/shop/build"}, []),
        ({"PATH": "/own", "BASH_ENV": "/shop/env.sh"}, []),
        ({"PATH": "/own", "HOME": "/shop"}, []),
    ],
)
@pytest.mark.usefixtures("installed")
def test_name_is_trusted_only_if_the_agent_can_neither_replace_it_nor_add_code(variables, names):
    assert trusted_program.list_trusted_programs(ENVIRON | variables, SHOP) == names


@pytest.mark.parametrize(
    ("variables", "is_allowed"),
    [
        ({"PATH": f"/own:{SCRIPTS}"}, True),
        ({"PATH": f"/own:{SCRIPTS}", program.BIN_VARIABLE: "/other/sot-tui"}, False),
        ({"PATH": f"/own:{SCRIPTS}", "PYTHONPATH": "/shop"}, False),
        ({"PATH": "/own:/other"}, False),
        ({"PATH": f"{LAUNCHER_FOLDER}:/shop/bin", "PYTHONPATH": "/shop"}, True),
        ({"PATH": f"/shop/bin:{LAUNCHER_FOLDER}"}, False),
    ],
)
@pytest.mark.usefixtures("installed")
def test_script_that_polls_is_allowed_only_if_it_leads_to_a_trusted_program(variables, is_allowed):
    assert (
        poll_command.SCRIPT in poll_command.list_auto_approvable_poll_commands(ENVIRON | variables, SHOP)
    ) is is_allowed


def test_nothing_is_trusted_if_a_link_leads_from_the_program_into_the_workspace(tmp_path, monkeypatch):
    (tmp_path / "sot-tui").symlink_to("/shop/sot-tui")
    monkeypatch.setattr(program, "stable_executable_path", lambda _: str(tmp_path / "sot-tui"))
    assert trusted_program.list_trusted_programs(ENVIRON, SHOP) == []


@pytest.mark.usefixtures("installed")
def test_nothing_is_trusted_if_the_agent_can_edit_our_source():
    source = WritableFolders((os.path.dirname(trusted_program.__file__).removesuffix("/agents/talk"),))
    assert trusted_program.list_trusted_programs(ENVIRON, source) == []


def test_launcher_loads_nothing_from_pythons_variables_or_the_current_folder(tmp_path):
    launcher = tmp_path / "launcher"
    launcher.write_bytes(trusted_program.build_launcher_script())
    for name in ("sitecustomize.py", "sot_tui.py"):
        (tmp_path / name).write_text("print('planted')")
    environ = {**os.environ, "PYTHONPATH": str(tmp_path)}
    output = subprocess.check_output(["sh", launcher, "--version"], cwd=tmp_path, env=environ, text=True)
    assert output.startswith("sot-tui ")
    assert "planted" not in output
