"""`sot-tui setup`: one preview, one confirmation, and exact removal."""

import json
import os
import pty
from pathlib import Path

import pytest

from tests.support.e2e.cli_sandbox import COMMAND, CliSandbox

OWN = b'\xef\xbb\xbf{\r\n\t"model": "opus",\r\n\t"statusLine": {"type": "command", "command": "echo hi"}\r\n}'
PLUGIN = "skills/sot-tui"


@pytest.fixture
def box(comm_home):
    for name in (".claude", ".claude-auth/work", ".codex", ".gemini", ".copilot"):
        (Path.home() / name).mkdir(parents=True)
    (Path.home() / ".claude/settings.json").write_bytes(OWN)
    return CliSandbox(comm_home.parent)


def home_files():
    found = (path for path in Path.home().rglob("*") if path.suffix != ".bak")
    return {str(path.relative_to(Path.home())): path.is_file() and path.read_bytes() for path in found}


def findings(box, what):
    return [one for one in json.loads(box.run("doctor", "--json")[1])["findings"] if one["what"].startswith(what)]


@pytest.mark.parametrize(("words", "code"), [((), 1), (("--dry-run",), 0), (("--yes", "--dry-run"), 2), (("now",), 2)])
def test_unconfirmed_setup_writes_nothing(box, words, code):
    before = home_files()
    done, out, _ = box.run("setup", *words)
    assert (done, home_files(), box.comm.joinpath("bin").exists()) == (code, before, False)
    assert (b"It learns how to send and read messages" in out) == (code != 2)


@pytest.mark.parametrize(("typed", "code"), [(b"y\n", 0), (b"\n", 1), (b"\x04", 1)])
def test_setup_at_a_terminal_proceeds_only_on_yes(box, typed, code):
    ours, theirs = pty.openpty()
    os.write(ours, typed)
    with box.start("setup", stdin=theirs, stdout=theirs, stderr=theirs) as process:
        assert process.wait(60) == code
    os.close(ours)
    os.close(theirs)
    assert (Path.home() / ".claude" / PLUGIN).exists() == (code == 0)


def test_confirmed_setup_does_every_step_and_removal_restores_every_byte(box):
    before = home_files()
    assert box.run("setup", "--yes")[0] == 0
    assert box.run("hooks", "status", "--usage")[0] == 0
    for account in (".claude", ".claude-auth/work"):
        folder = Path.home() / account / PLUGIN
        assert json.loads((folder / ".claude-plugin/plugin.json").read_text())["name"] == "sot-tui"
        assert json.loads((folder / "hooks/hooks.json").read_text())["modules"] == ["./bridge.ts"]
        assert COMMAND in (folder / "hooks/tool_hooks.ts").read_text()
    assert not (Path.home() / ".codex/rules").exists()
    assert [one["level"] for one in findings(box, "scripts") + findings(box, "plugin")] == ["ok"] * 3
    assert box.run("setup")[:2] == (0, b"Your other terminals are already set up.\n")
    assert box.run("setup", "--remove")[0] == 1
    assert box.run("setup", "--remove", "--yes")[0] == 0
    assert home_files() == before
    assert not {"bin", "VERSION"} & set(os.listdir(box.comm))


def test_removal_keeps_the_users_additions_and_scripts(box):
    box.run("install")
    box.run("setup", "--yes")
    module = Path.home() / ".claude" / PLUGIN / "hooks/bridge.ts"
    hooks = Path.home() / ".codex/hooks.json"
    module.write_text(edited := module.read_text() + "// mine\n")
    hooks.write_text(json.dumps({**json.loads(hooks.read_text()), "mine": 1}))
    assert b"bridge.ts is your own or was edited" in box.run("setup", "--remove", "--yes")[1]
    assert (module.read_text(), json.loads(hooks.read_text())) == (edited, {"mine": 1})
    assert box.comm.joinpath("bin/comm-poll.sh").exists()


def test_hooks_uninstall_removes_the_plugin_although_install_never_adds_it(box):
    box.run("hooks", "install")
    assert not (Path.home() / ".claude" / PLUGIN).exists()
    box.run("setup", "--yes")
    box.run("hooks", "uninstall")
    assert not (Path.home() / ".claude/skills").exists()


def test_setup_leaves_a_users_skill_with_the_plugins_name_alone(box):
    folder = Path.home() / ".claude" / PLUGIN
    folder.mkdir(parents=True)
    (folder / "SKILL.md").write_text("mine")
    assert b"skills/sot-tui is your own" in box.run("setup", "--yes")[1]
    assert os.listdir(folder) == ["SKILL.md"]


@pytest.mark.parametrize(("text", "why"), [("{,}", b"not JSON"), ('{"hooks": []}', b"are no object")])
def test_other_agents_are_set_up_if_one_has_unusable_settings(box, text, why):
    (Path.home() / ".gemini/settings.json").write_text(text)
    code, _, err = box.run("setup", "--yes")
    assert (code, why in err, os.listdir(Path.home() / ".gemini")) == (1, True, ["settings.json"])
    assert box.run("hooks", "status", "--agent", "claude")[0] == 0


@pytest.mark.parametrize("update", [("setup", "--yes"), ("hooks", "install")])
@pytest.mark.slow
def test_doctor_warns_of_a_plugin_from_another_install_until_it_is_updated(box, update):
    (Path.home() / "sot-tui").symlink_to(COMMAND)
    box.run("setup", "--yes", env={**box.env, "PATH": f"{Path.home()}:{box.env['PATH']}"})
    assert [(one["level"], one["step"]) for one in findings(box, "plugin")] == [("warn", "sot-tui setup")] * 2
    box.run(*update)
    assert [one["level"] for one in findings(box, "plugin")] == ["ok"] * 2


def test_removal_leaves_a_settings_file_empty_if_it_was_empty_before(box):
    settings = Path.home() / ".gemini/settings.json"
    settings.touch()
    box.run("setup", "--yes")
    assert settings.read_bytes()
    box.run("setup", "--remove", "--yes")
    assert settings.read_bytes() == b""


def test_setup_says_for_each_agent_what_needs_a_restart(box):
    assert [line for line in box.run("setup", "--yes")[1].decode().splitlines() if "restart" in line.lower()] == [
        "A running Claude Code takes prompts and messages after a restart.",
        "Codex needs no restart to be answered or prompted.",
        "Restart Gemini CLI if it is running.",
        "Restart Copilot CLI if it is running.",
    ]
