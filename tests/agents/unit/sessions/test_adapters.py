"""What an agent's options and settings say about its folder, trust and permission mode."""

import pytest

from sot_tui.agents import claude
from sot_tui.agents.adapters.lookup import get_adapter
from tests.support.state_scene import scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


def test_folder_option_given_by_the_user_is_detected():
    assert [get_adapter("codex").has_folder_option([option]) for option in ("--cd=/p", "--search")] == [True, False]


@pytest.mark.parametrize(("agent", "file"), [("claude", ".claude.json"), ("codex", ".codex/config.toml")])
def test_trust_is_unknown_if_the_settings_are_damaged(scene, agent, file):
    assert get_adapter(agent).trusts_folder(scene.environ, "/p") is False
    scene.write(file, "{")
    assert get_adapter(agent).trusts_folder(scene.environ, "/p") is None


@pytest.mark.parametrize(
    ("settings", "mode", "warning"),
    [({}, "bypassPermissions", "asks you once"), ({"permissions": {"disableAutoMode": "disable"}}, "auto", "disabled")],
)
def test_unattended_mode_that_would_still_ask_is_reported(scene, monkeypatch, settings, mode, warning):
    monkeypatch.setattr(claude, "TABLE", claude.TABLE.replace(managed_settings=()))
    scene.write(".claude/settings.json", settings)
    assert warning in get_adapter("claude").describe_stops(scene.environ, "/p", ["--permission-mode", mode])


def test_trust_in_a_parent_folder_does_not_extend_into_a_repository(scene):
    scene.write(".claude.json", {"projects": {str(scene.user_home): {"hasTrustDialogAccepted": True}}})
    scene.write("cloned/.git/HEAD")
    trusted = [
        get_adapter("claude").trusts_folder(scene.environ, f"{scene.user_home}/{name}") for name in ("notes", "cloned")
    ]
    assert trusted == [True, False]


@pytest.mark.parametrize("auto_mode", ["", "disable"])
def test_offer_of_auto_mode_is_not_announced_if_that_mode_is_disabled(scene, monkeypatch, auto_mode):
    monkeypatch.setattr(claude, "TABLE", claude.TABLE.replace(managed_settings=()))
    scene.write(".claude/settings.json", {"permissions": {"defaultMode": "plan", "disableAutoMode": auto_mode}})
    assert bool(get_adapter("claude").find_first_question(scene.environ, "/p")) == (not auto_mode)
