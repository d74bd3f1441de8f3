"""Installing hooks, and passing them at an agent's start, never overrides what the user has set."""

import sys

import pytest

from sot_tui.agents import claude, copilot, gemini, opencode, pi, poll_command
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.hooks import (
    disabled_hooks,
    hook_entries,
    install_targets,
    installed_hooks,
    plugin,
    row_setup,
    settings,
    skills,
    status_line,
)
from tests.support.state_scene import StateScene

CLAUDE = claude.TABLE._replace(managed_settings=(), search=())
SETTINGS, ACCOUNT_SETTINGS = ".claude/settings.json", ".claude-auth/work/settings.json"

pytestmark = pytest.mark.guard


@pytest.fixture
def scene(tmp_path, monkeypatch):
    return StateScene(tmp_path, monkeypatch)


def with_hooks(executable="/old/sot-tui", **options):
    return hook_entries.with_hooks_installed({}, "claude", executable, **options)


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
def test_new_account_when_the_user_chose_otherwise_then_nothing_is_installed(scene, main, files, is_installed):
    scene.write(SETTINGS, main)
    for name, contents in {"settings.json": {}, **files}.items():
        scene.write(f".claude-auth/work/{name}", contents)
    before = (scene.user_home / ACCOUNT_SETTINGS).read_text()
    other = scene.write(".claude-auth/other/settings.json", {})
    install_targets.install_hooks_for_new_account(scene.home, CLAUDE, scene.environ, "work")
    assert ((scene.user_home / ACCOUNT_SETTINGS).read_text() != before) == is_installed
    assert other.read_text() == "{}\n"


@pytest.mark.parametrize("is_temporary", [True, False])
def test_install_when_the_settings_are_damaged_or_we_run_from_a_cache_then_nothing_is_written(
    scene, monkeypatch, is_temporary
):
    path, target = (
        scene.write(SETTINGS, "{}" if is_temporary else "{"),
        install_targets.InstallTarget(CLAUDE, scene.environ),
    )
    if is_temporary:
        monkeypatch.setattr(sys, "argv", [f"{scene.user_home}/.cache/uv/sot-tui"])
    with pytest.raises(RefusedError):
        install_targets.install_hooks_and_skills(scene.home, target, notify=False)
    assert list(path.parent.iterdir()) == [path]
    assert install_targets.lacks_hooks(scene.home, target, notify=False)


def test_extra_files_when_not_asked_for_or_in_the_users_place_then_they_are_left_out(scene):
    target = install_targets.InstallTarget(CLAUDE, scene.environ)
    plain = target.get_extra_files_to_install()
    assert target.get_extra_files_to_install(with_plugin=True) != plain
    scene.write(".claude/skills/sot-tui/SKILL.md", "my own")
    assert target.get_extra_files_to_install(with_plugin=True) == plain


def test_skill_when_its_place_is_unreadable_then_it_is_not_taken_for_missing(scene):
    (scene.user_home / "loop").symlink_to("loop")
    with pytest.raises(UnreadableError):
        skills.install_skill(scene.home, f"{scene.user_home}/loop/SKILL.md", "sot-comm")


def test_skill_when_it_cannot_be_written_then_the_error_names_it(scene):
    with pytest.raises(UnreadableError, match="could not be written"):
        skills.install_skill(scene.home, f"{scene.write('file')}/SKILL.md", "sot-comm")


def test_skill_when_it_cannot_be_removed_then_the_error_names_it(scene, monkeypatch):
    def refuse(_path):
        raise PermissionError

    path = f"{scene.user_home}/skills/sot-comm/SKILL.md"
    skills.install_skill(scene.home, path, "sot-comm")
    monkeypatch.setattr(scene.home.disk, "unlink", refuse)
    with pytest.raises(UnreadableError, match="could not be removed"):
        skills.uninstall_skill(scene.home, path, "sot-comm")


def test_installed_hook_when_its_command_cannot_be_parsed_then_it_does_not_count(scene):
    scene.write(SETTINGS, with_hooks('"\\"/sot-tui'))
    assert installed_hooks.find_installed_hook_commands(scene.home, CLAUDE, scene.environ, str(scene.folder)) == {}


def test_hooks_when_switched_off_then_each_cause_is_named_with_a_safe_fix(scene, monkeypatch):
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
def test_plugins_hook_when_the_installed_copy_will_not_run_then_it_runs(scene, exists, argv, policy, keeps_still):
    scene.processes.add(500, "claude", *argv)
    scene.processes.run_below(500)
    scene.write(SETTINGS, with_hooks(scene.write_program("sot-tui", "") if exists else "/missing/sot-tui"))
    scene.write(".claude/remote-settings.json", policy)
    environ = scene.environ | {"CLAUDE_PLUGIN_ROOT": f"/x/{installed_hooks.get_hooks_plugin_name(CLAUDE)}"}
    assert installed_hooks.is_hook_duplicated_in_user_settings(scene.home, CLAUDE, environ, "prompt") == keeps_still


def test_hook_when_the_user_wrapped_or_moved_it_then_it_does_not_count_as_ours():
    def under(event, command):
        return {"hooks": {event: [{"hooks": [{"type": "command", "command": command}]}]}}

    wrapped = under("UserPromptSubmit", "make lint && /bin/sot-tui hook prompt")
    assert hook_entries.with_hooks_removed(wrapped) == wrapped
    assert hook_entries.find_installed_entries(under("Stop", "/bin/sot-tui hook prompt"), "claude") == []


@pytest.mark.parametrize("source", ["user", "project"])
def test_installed_hooks_when_their_settings_are_not_loaded_then_they_do_not_count(scene, source):
    scene.write(SETTINGS, with_hooks(scene.write_program("sot-tui", "")))
    found = installed_hooks.find_installed_hook_commands(
        scene.home, CLAUDE, scene.environ, str(scene.folder), (source,)
    )
    assert bool(found) == (source == "user")


def test_hooks_when_our_path_has_shell_signs_then_it_is_quoted(scene, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["/my tools/sot-tui"])
    assert settings.get_shell_quoted_executable_path(scene.environ) == "'/my tools/sot-tui'"
    assert b"'/my tools/sot-tui'" in skills.render_skill_file(plugin.HOOKS_FILE)


def test_uninstall_when_a_backup_is_out_of_date_then_newer_settings_are_kept(scene):
    scene.write(f"{SETTINGS}.2026-01-01T000000Z.bak", {"model": "old"})
    path = str(scene.write(SETTINGS, with_hooks() | {"model": "new"}))
    settings.edit_settings(scene.home, path, hook_entries.with_hooks_removed, create=False)
    assert settings.read_settings(scene.home, path).settings == {"model": "new"}


def test_status_line_when_the_users_is_no_command_then_the_refusal_names_the_file(scene):
    path = str(scene.write(SETTINGS, {status_line.KEY: {"type": "static", "command": "text"}}))
    with pytest.raises(RefusedError, match=r"settings\.json is left alone"):
        settings.edit_settings(scene.home, path, lambda old: status_line.with_status_line_installed(old, scene.environ))


def test_status_line_when_the_user_has_extended_ours_then_it_is_left_alone(scene):
    extended = status_line.with_status_line_installed({}, scene.environ)
    extended[status_line.KEY]["command"] += "; date"
    assert status_line.with_status_line_installed(extended, scene.environ) == extended
    assert status_line.with_status_line_uninstalled(extended) == extended


# -- at an agent's start ----------------------------------------------------------------------------------------------


def launch(scene, table, *argv):
    table = table._replace(start=argv, managed_settings=(), search=())
    return row_setup.build_launch_arguments(scene.home, table, scene.environ, f"{scene.user_home}/shop")


@pytest.mark.parametrize(
    ("table", "option", "ours"),
    [
        (CLAUDE, "--settings=mine.json", "--settings"),
        (pi.TABLE, "--no-skills", "--skill"),
        (copilot.TABLE, "--deny-tool=shell", "sot-poll"),
    ],
)
def test_start_when_the_user_gave_an_option_then_ours_does_not_override_it(scene, table, option, ours):
    assert ours in " ".join(launch(scene, table))
    assert ours not in " ".join(launch(scene, table, option))


def test_start_when_the_user_has_set_the_config_variable_then_it_stays(scene):
    assert row_setup.build_launch_env_variables(scene.home, opencode.TABLE, scene.environ)
    assert not row_setup.build_launch_env_variables(
        scene.home, opencode.TABLE, scene.environ | {"OPENCODE_CONFIG": "x"}
    )


@pytest.mark.parametrize("obstacle", ["option", "setting", "unreadable", "comma"])
def test_start_when_our_policy_could_displace_the_users_then_it_is_not_passed(scene, monkeypatch, obstacle):
    monkeypatch.setattr(poll_command, "list_auto_approvable_poll_commands", lambda *_: ["sot-tui poll"])
    assert launch(scene, gemini.TABLE)
    if obstacle == "setting":
        scene.write(".gemini/settings.json", {"policyPaths": ["mine"]})
    elif obstacle == "unreadable":
        (scene.user_home / ".gemini/settings.json").mkdir(parents=True)
    elif obstacle == "comma":
        scene.environ["XDG_STATE_HOME"] = f"{scene.folder}/a,b"
    assert launch(scene, gemini.TABLE, *["--policy=mine"] * (obstacle == "option")) == ()


def test_launch_files_when_unchanged_then_they_are_not_written_again(scene):
    row_setup.write_agent_launch_files(scene.home, pi.TABLE, scene.environ)
    skill = next(scene.user_home.rglob("SKILL.md"))
    before = skill.stat().st_ino
    row_setup.write_agent_launch_files(scene.home, pi.TABLE, scene.environ)
    assert skill.stat().st_ino == before, "running agents would reload it"
