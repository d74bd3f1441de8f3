"""The files for marks, snoozes and queued prompts: saved, never overwritten when damaged, and moved."""

import json
import shlex

import pytest

from sot_tui.base import paths
from sot_tui.base.json_file import DamagedFileError
from sot_tui.fleet import former_names, queue_file, snoozes, unopened_mail
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.fleet.values.attention import AgentStateWhenSnoozed
from tests.support.state_scene import scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


def write_state(scene, name, *lines):
    return scene.write(f"{paths.tui_state_folder(scene.environ)}/{name}", *lines)


def test_damaged_marks_are_reported_and_kept(scene):
    path = write_state(scene, "marks.json", "{")
    file = UserPreferencesFile(scene.home, scene.environ)
    assert file.read().error
    assert file.update_preferences("h", {"name": "Mine"})
    assert path.read_text() == "{\n"


def test_failure_to_save_marks_is_reported(scene):
    scene.write(paths.tui_state_folder(scene.environ))
    assert "could not be written" in UserPreferencesFile(scene.home, scene.environ).update_preferences("h", {})


def test_recovery_commands_quote_names_with_shell_characters(scene):
    home = scene.home.replace(path=f"{scene.folder}/a;b")
    old_home = f"{scene.folder}/old home"
    scene.write(f"{paths.row_config_folder(scene.environ, 'a;b')}/r.toml", 'workspace_id = "r"')
    scene.write(f"{paths.row_folder(scene.environ, 'r')}/file")
    scene.write(f"{paths.row_config_folder(scene.environ, 'box')}/s.toml", f'project_root = "{old_home}/shop"')
    scene.write("shop/file")
    scene.write(paths.snoozed_agents_file_path(scene.environ), {f"{scene.folder}/gone": {}})
    rename, move, link = (
        command for _, command in former_names.find_data_under_old_host_or_path(home, scene.environ, "box")
    )
    assert rename == "sotd stop; sotd moved 'a;b'"
    assert shlex.split(move) == ["sotd", "moved", old_home]
    assert link.startswith(f"ln -sfn '{home.path}' ")


def test_saving_snoozes_and_unopened_mail_keeps_those_of_another_comm_home(scene):
    state = paths.tui_state_folder(scene.environ)
    other = scene.home.replace(path=f"{scene.folder}/other")
    for home in (other, scene.home):
        snoozes.write_snoozes(home, scene.environ, {"h": AgentStateWhenSnoozed()})
        unopened_mail.write_unopened_messages(home, state, {"me": [unopened_mail.UnopenedMessage(1, "m", "")]})
    assert snoozes.read_snoozes(other, scene.environ).by_handle
    assert unopened_mail.read_unopened_messages(other, state)


def test_queue_without_its_prompts_is_damaged_rather_than_empty(scene):
    write_state(scene, "prompts.json", {"queues": {"row:r": {}}, "delivered": []})
    with pytest.raises(DamagedFileError):
        queue_file.QUEUE_FILE.read(scene.home.disk, scene.environ)


def test_updated_marks_are_saved(scene):
    UserPreferencesFile(scene.home, scene.environ).update_preferences("h", {"note": "Mine"})
    assert UserPreferencesFile(scene.home, scene.environ).read().get_agent_annotations("h").note == "Mine"


def test_only_its_own_unopened_mail_follows_a_moved_comm_home(scene):
    old = scene.folder / "old"
    old.symlink_to(scene.home.path)
    other = {f"{scene.folder}/other": {"me": [9]}}
    path = write_state(scene, unopened_mail.FILE, {str(old): {"me": [1]}, scene.home.path: {"me": [2]}, **other})
    former_names.migrate_snoozes_and_unopened_mail(scene.home, scene.environ)
    assert json.loads(path.read_text()).items() >= {scene.home.path: {"me": [1, 2]}, **other}.items()
