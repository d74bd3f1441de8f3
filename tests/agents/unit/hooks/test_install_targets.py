"""Installing hooks for an agent's account, and finding out whether they will run."""

import sys

import pytest

from sot_tui.agents import claude
from sot_tui.base.errors import RefusedError
from sot_tui.hooks import disabled_hooks, install_targets, installed_hooks
from tests.agents.unit.hooks.hook_scene import with_hooks
from tests.support.state_scene import scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


CLAUDE = claude.TABLE.replace(managed_settings=(), search=())
SETTINGS = ".claude/settings.json"
ACCOUNT_SETTINGS = ".claude-auth/work/settings.json"


@pytest.mark.parametrize(
    ("main", "files", "is_installed"),
    [
        (with_hooks(), {}, True),
        ({}, {}, False),
        (with_hooks(), {"settings.json.2026-01-01T000000Z.bak": {}}, False),
        (with_hooks(), {"settings.json": with_hooks()}, False),
    ],
    ids=["new", "never asked for", "uninstalled", "has its own"],
)
def test_nothing_is_installed_in_a_new_account_if_the_user_chose_otherwise(scene, main, files, is_installed):
    scene.write(SETTINGS, main)
    for name, contents in {"settings.json": {}, **files}.items():
        scene.write(f".claude-auth/work/{name}", contents)
    before = (scene.user_home / ACCOUNT_SETTINGS).read_text()
    other = scene.write(".claude-auth/other/settings.json", {})
    install_targets.install_hooks_for_new_account(scene.home, CLAUDE, scene.environ, "work")
    assert ((scene.user_home / ACCOUNT_SETTINGS).read_text() != before) == is_installed
    assert other.read_text() == "{}\n"


@pytest.mark.parametrize("is_temporary", [True, False])
def test_install_writes_nothing_if_the_settings_are_damaged_or_we_run_from_a_cache(scene, monkeypatch, is_temporary):
    path = scene.write(SETTINGS, "{}" if is_temporary else "{")
    target = install_targets.InstallTarget(CLAUDE, scene.environ)
    if is_temporary:
        monkeypatch.setattr(sys, "argv", [f"{scene.user_home}/.cache/uv/sot-tui"])
    with pytest.raises(RefusedError):
        install_targets.install_hooks_and_skills(scene.home, target, notify=False)
    assert list(path.parent.iterdir()) == [path]
    assert install_targets.lacks_hooks(scene.home, target, notify=False)


def test_extra_files_are_left_out_if_not_requested_or_if_the_user_has_their_own(scene):
    target = install_targets.InstallTarget(CLAUDE, scene.environ)
    plain = target.get_extra_files_to_install()
    assert target.get_extra_files_to_install(with_plugin=True) != plain
    scene.write(".claude/skills/sot-tui/SKILL.md", "my own")
    assert target.get_extra_files_to_install(with_plugin=True) == plain


def test_installed_hook_with_an_unparsable_command_does_not_count(scene):
    scene.write(SETTINGS, with_hooks('"\\"/sot-tui'))
    assert installed_hooks.find_installed_hook_commands(scene.home, CLAUDE, scene.environ, str(scene.folder)) == {}


def test_each_cause_of_disabled_hooks_is_named_with_a_safe_fix(scene, monkeypatch):
    monkeypatch.chdir(scene.folder)
    path = scene.write("my claude/settings.json", {"disableAllHooks": True})
    environ = scene.environ | {"CLAUDE_CONFIG_DIR": str(path.parent), "SOT_COMM_HOOKS": "off"}
    fixes = [cause.fix for cause in disabled_hooks.find_settings_that_disable_hooks(scene.home, environ, CLAUDE)]
    assert fixes == [f"remove disableAllHooks from '{path}'", "unset SOT_COMM_HOOKS"]


@pytest.mark.parametrize(
    ("exists", "argv", "policy", "keeps_still"),
    [
        (True, [], {}, True),
        (False, [], {}, False),
        (True, ["--setting-sources=project"], {}, False),
        (True, [], {"strictPluginOnlyCustomization": True}, False),
    ],
)
def test_plugin_hook_runs_if_the_installed_copy_will_not(scene, exists, argv, policy, keeps_still):
    scene.processes.add(500, "claude", *argv)
    scene.processes.run_below(500)
    scene.write(SETTINGS, with_hooks(scene.write_program("sot-tui", "") if exists else "/missing/sot-tui"))
    scene.write(".claude/remote-settings.json", policy)
    environ = scene.environ | {"CLAUDE_PLUGIN_ROOT": f"/x/{installed_hooks.get_hooks_plugin_name(CLAUDE)}"}
    assert installed_hooks.is_hook_duplicated_in_user_settings(scene.home, CLAUDE, environ, "prompt") == keeps_still


@pytest.mark.parametrize("source", ["user", "project"])
def test_installed_hooks_do_not_count_if_their_settings_are_not_loaded(scene, source):
    scene.write(SETTINGS, with_hooks(scene.write_program("sot-tui", "")))
    found = installed_hooks.find_installed_hook_commands(
        scene.home, CLAUDE, scene.environ, str(scene.folder), (source,)
    )
    assert bool(found) == (source == "user")
