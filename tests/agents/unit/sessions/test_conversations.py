"""The stored id and config folder of a terminal's conversation."""

import pytest

from sot_tui.agents import claude, conversations, opencode
from sot_tui.base import paths
from tests.support.state_scene import scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


def test_unsafe_recorded_config_folder_is_not_used(scene):
    for row, folder in (("a", "/accounts/a"), ("b", "relative"), ("c", "/a\x1b")):
        scene.write(f"{paths.row_folder(scene.environ, row)}/conversation-folder.claude").write_text(folder)
    assert conversations.list_used_config_folders(scene.home, scene.environ) == {("claude", "/accounts/a")}


def test_conversation_without_an_id_cannot_be_resumed(scene):
    assert not conversations.can_resume_conversation(opencode.TABLE, str(scene.folder), "")


def test_conversation_with_an_unsafe_id_or_a_removed_terminal_is_not_used(scene):
    folder = scene.write("row/conversation.claude", "--dangerously-skip-permissions").parent
    assert conversations.read_conversation_id(scene.home, str(folder), "claude") == ""
    conversations.store_reported_conversation_id(scene.home, f"{folder}/removed", "claude", "c1")
    assert not (folder / "removed").exists()


def test_conversation_files_are_found_in_a_folder_with_glob_characters(scene):
    log = scene.write("[a]/projects/p/c1.jsonl")
    folder = f"{scene.user_home}/[a]"
    conversations.store_extra_arguments(scene.home, f"{folder}/r", "claude", "c1", ["--model=opus"])
    assert conversations.find_transcript_files(claude.TABLE, folder, "c1") == [str(log)]
    assert conversations.read_last_used_extra_arguments(scene.home, folder, "claude", "c1") == ("--model=opus",)


def test_selecting_the_default_account_removes_the_folder_variable(scene):
    environ = scene.environ | {"CLAUDE_CONFIG_DIR": "/accounts/work"}
    conversations.set_config_folder_variable(claude.TABLE, environ, f"{scene.user_home}/.claude")
    assert environ == scene.environ
    conversations.set_config_folder_variable(claude.TABLE, environ, "/accounts/work")
    assert environ["CLAUDE_CONFIG_DIR"] == "/accounts/work"
