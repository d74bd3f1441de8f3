"""The hook entries: merged into settings of any kind, taken out again, and nothing else touched."""

import copy
import json
from typing import Any

import pytest

from sot_tui.agents.catalog import WITH_HOOKS
from sot_tui.base.errors import RefusedError
from sot_tui.hooks import hook_entries

AGENTS = tuple(WITH_HOOKS)
GUARD = "export PYTHONPATH= PYTHONHOME= PYTHONPYCACHEPREFIX=; test -x sot-tui || exit 0; exec "


def hook(command: str, **more: object) -> dict[str, Any]:
    return {"type": "command", "command": command, **more}


def commands(settings: dict[str, Any]) -> list[tuple[str, str, str]]:
    return [
        (event, group.get("matcher", ""), one.get("command", "").removeprefix(GUARD))
        for event, groups in settings.get("hooks", {}).items()
        for group in groups
        for one in group.get("hooks", [])
        if isinstance(one, dict)
    ]


OTHERS: list[dict[str, Any]] = [
    {},
    {"model": "opus", "permissions": {"allow": ["Bash(ls)"]}},
    {"hooks": {"Notification": []}},
    {"hooks": {"Stop": [{"hooks": []}]}},
    {"hooks": {"Stop": [{"hooks": [hook("~/bin/my-stop")]}], "Notification": [{"hooks": [hook("bell")]}]}, "z": [1]},
    {"hooks": {"PreToolUse": [{"matcher": "Bash", "hooks": [hook("guard", timeout=3), {"type": "prompt"}]}]}},
    {"hooks": {"Stop": [{"matcher": "x", "odd": 1, "hooks": [hook("nice sot-tui hook stop")]}]}},
    {"hooks": {"Stop": [{"hooks": [hook("sot-tui hooks install"), hook("my-sot-tui hook stop")]}]}},
    {"hooks": {"Stop": [{"hooks": [hook("echo sot-tui hook stop"), hook("sot-tui hook stop | tee log"), 7, None]}]}},
]  # fmt: skip


@pytest.mark.parametrize("agent", AGENTS)
@pytest.mark.parametrize("settings", OTHERS, ids=[str(number) for number in range(len(OTHERS))])
def test_installing_and_removing_entries_restores_the_settings(settings: dict[str, Any], agent: str) -> None:
    before = copy.deepcopy(settings)
    there = hook_entries.with_hooks_installed(settings, agent, "sot-tui")
    again = hook_entries.with_hooks_installed(there, agent, "sot-tui")
    assert settings == before
    assert json.dumps(again) == json.dumps(there)
    assert hook_entries.find_missing_hook_entries(there, agent, "sot-tui") == []
    assert hook_entries.find_missing_hook_entries(settings, agent, "sot-tui") == list(WITH_HOOKS[agent].hooks)
    assert len(commands(there)) == len(commands(before)) + len(WITH_HOOKS[agent].hooks)
    assert set(commands(before)) <= set(commands(there))
    back = hook_entries.with_hooks_removed(there)
    assert back == before
    assert json.dumps(back) == json.dumps(before)


@pytest.mark.parametrize("settings", [{"hooks": {}}, {"hooks": {"Stop": []}}])
def test_removing_entries_also_removes_a_table_that_was_empty_before(settings: dict[str, Any]) -> None:
    """It says nothing, and whether it stood there before is not known any more."""
    assert hook_entries.with_hooks_removed(settings) == settings
    assert hook_entries.with_hooks_removed(hook_entries.with_hooks_installed(settings, "claude", "sot-tui")) == {}


@pytest.mark.parametrize("agent", AGENTS)
def test_install_replaces_entries_of_another_path_or_version(
    agent: str,
) -> None:
    older = hook_entries.with_hooks_installed({}, agent, "'/old place/bin/sot-tui'")
    older["hooks"].setdefault("SubagentStop", []).append({"hooks": [hook("/old/sot-tui hook retired-event")]})
    older["hooks"].setdefault("Stop", [{"hooks": []}])[0]["hooks"].append(hook("mine"))
    older["hooks"]["Stop"].append({"hooks": [hook("sot-tui hook stop", timeout=999)]})
    there = hook_entries.with_hooks_installed(older, agent, "sot-tui")
    assert sorted(commands(there)) == sorted(
        [*commands(hook_entries.with_hooks_installed({}, agent, "sot-tui")), ("Stop", "", "mine")]
    )
    assert commands(hook_entries.with_hooks_removed(older)) == [("Stop", "", "mine")]


def test_install_reduces_duplicate_entries_to_one() -> None:
    there = hook_entries.with_hooks_installed({}, "claude", "sot-tui")
    doubled = copy.deepcopy(there)
    doubled["hooks"]["Stop"] *= 2
    assert hook_entries.with_hooks_installed(doubled, "claude", "sot-tui") == there


@pytest.mark.parametrize(
    "settings",
    [{"hooks": []}, {"hooks": "x"}, {"hooks": None}, {"hooks": {"Stop": {}}}, {"hooks": {"Stop": ["x"]}},
     {"hooks": {"Other": [{"hooks": {}}]}}],
)  # fmt: skip
def test_malformed_settings_are_refused_and_not_repaired(settings: dict[str, Any]) -> None:
    for act in (
        lambda: hook_entries.with_hooks_installed(settings, "claude", "sot-tui"),
        lambda: hook_entries.with_hooks_removed(settings),
        lambda: hook_entries.find_missing_hook_entries(settings, "claude", "sot-tui"),
    ):
        with pytest.raises(RefusedError):
            act()


def test_claude_entries_are_those_of_the_contract_plus_the_subagent_guard() -> None:
    """WRK-14, SUB-02: Claude Code gets hooks for prompts, questions, turn ends, heartbeats and subagent commands."""
    assert commands(hook_entries.with_hooks_installed({}, "claude", "sot-tui")) == [
        ("SessionStart", "", "sot-tui hook session-start"),
        ("SessionStart", "", "sot-tui hook watch"),
        ("UserPromptSubmit", "", "sot-tui hook prompt"),
        ("PreToolUse", "AskUserQuestion", "sot-tui hook blocked"),
        ("PreToolUse", "Bash", "sot-tui hook subagent"),
        ("PermissionRequest", "", "sot-tui hook ask"),
        ("PostToolUse", "", "sot-tui hook after-tool"),
        ("Stop", "", "sot-tui hook stop-gently"),
        ("StopFailure", "", "sot-tui hook failure"),
        ("CwdChanged", "", "sot-tui hook watch"),
        ("PostToolUseFailure", "", "sot-tui hook tool-failed"),
        ("FileChanged", "", "sot-tui hook bell"),
        ("Elicitation", "", "sot-tui hook form"),
    ]


def test_codex_entries_are_exactly_those_of_the_contract() -> None:
    """WRK-10: in Codex, a permission request sets `dialog` and the next heartbeat clears it.

    Codex rejects a file with any top-level key other than `hooks`.
    """
    there = hook_entries.with_hooks_installed({}, "codex", "sot-tui")
    assert list(there) == ["hooks"]
    assert commands(there) == [
        ("UserPromptSubmit", "", "sot-tui hook prompt --agent codex"),
        ("PermissionRequest", "", "sot-tui hook ask --agent codex"),
        ("PostToolUse", "", "sot-tui hook after-tool --agent codex"),
        ("Stop", "", "sot-tui hook stop-gently --agent codex"),
        ("Interrupt", "", "sot-tui hook interrupt --agent codex"),
    ]


# -- the notifier's ---------------------------------------------------------------------------------------------------

TYPES = "permission_prompt|agent_needs_input|elicitation_dialog|elicitation_url_dialog"
PUSHES = [
    ("Stop", "", "sot-tui hook stop-gently --notify"),
    ("Notification", TYPES, "sot-tui notify --harness claude-code"),
    ("SessionEnd", "", "sot-tui notify --harness claude-code"),
]


def pushes(settings: dict[str, Any]) -> list[tuple[str, str, str]]:
    return [one for one in commands(settings) if "notify" in one[2]]


BARE = [entry for entry in WITH_HOOKS["claude"].hooks if entry.event != "Stop"]


def test_notifier_has_three_entries_for_claude_and_none_for_codex() -> None:
    """NFR-13: the notifier knows two harnesses, `claude-code` and `pi`.

    Finished turns and needs cause a push; subagents do not, so SubagentStop has no entry. One entry both checks and
    announces a turn's end, because a held turn has not finished.
    """
    assert pushes(hook_entries.with_hooks_installed({}, "claude", "sot-tui", notify=True)) == PUSHES
    stops = [
        one
        for one in commands(hook_entries.with_hooks_installed({}, "claude", "sot-tui", notify=True))
        if one[0] == "Stop"
    ]
    assert stops == PUSHES[:1]
    assert pushes(hook_entries.with_hooks_installed({}, "codex", "sot-tui", notify=True)) == []
    assert pushes(hook_entries.with_hooks_installed({}, "claude", "sot-tui")) == []
    there = hook_entries.with_hooks_installed({}, "claude", "sot-tui", notify=True)
    waits = [one["timeout"] for groups in there["hooks"].values() for group in groups for one in group["hooks"]
             if "notify" in one["command"]]  # fmt: skip
    assert sorted(waits) == [15, 90, 90]


@pytest.mark.parametrize("settings", [one for one in OTHERS if one != {"hooks": {"Notification": []}}])
def test_installing_and_removing_notifier_entries_restores_the_settings(
    settings: dict[str, Any],
) -> None:
    before = copy.deepcopy(settings)
    there = hook_entries.with_hooks_installed(settings, "claude", "sot-tui", notify=True)
    assert settings == before
    assert hook_entries.with_hooks_installed(there, "claude", "sot-tui", notify=True) == there
    assert hook_entries.find_missing_hook_entries(there, "claude", "sot-tui", notify=True) == []
    wanted = [*BARE, *WITH_HOOKS["claude"].push_hooks]
    assert hook_entries.find_missing_hook_entries(settings, "claude", "sot-tui", notify=True) == wanted
    assert set(commands(before)) <= set(commands(there))
    assert json.dumps(hook_entries.with_hooks_removed(there)) == json.dumps(before)
    bare = hook_entries.with_hooks_removed(there, only_notify=True)
    assert hook_entries.find_missing_hook_entries(bare, "claude", "sot-tui") == []
    assert hook_entries.with_hooks_installed(bare, "claude", "sot-tui") == bare
    assert pushes(bare) == []
    assert hook_entries.with_hooks_removed(bare, only_notify=True) == bare
    plain = hook_entries.with_hooks_installed(settings, "claude", "sot-tui")
    assert hook_entries.with_hooks_removed(plain, only_notify=True) == plain


def test_install_keeps_and_renews_existing_notifier_entries_without_being_asked() -> None:
    older = hook_entries.with_hooks_installed({}, "claude", "/old/sot-tui", notify=True)
    assert pushes(hook_entries.with_hooks_installed(older, "claude", "sot-tui")) == PUSHES
    assert len(hook_entries.find_missing_hook_entries(older, "claude", "sot-tui")) == 15
    del older["hooks"]["Notification"]
    assert pushes(hook_entries.with_hooks_installed(older, "claude", "sot-tui"))[0] == PUSHES[0]
    assert len(pushes(hook_entries.with_hooks_installed(older, "claude", "sot-tui"))) == 3
    alone = {"hooks": {"Stop": [{"hooks": [hook("sot-tui hook stop --notify", timeout=90)]}]}}
    assert pushes(hook_entries.with_hooks_installed(alone, "claude", "sot-tui")) == PUSHES
    apart = {"hooks": {"Stop": [{"hooks": [hook("sot-tui notify --harness claude-code")]}]}}  # in another version
    assert pushes(hook_entries.with_hooks_installed(apart, "claude", "sot-tui")) == PUSHES


@pytest.mark.parametrize(
    "command",
    [
        "steward notify --harness claude-code",
        "/opt/bin/steward notify --harness claude-code",
        "'/my bin/steward' notify",
        "env STEWARD_NTFY_URL_FILE=/u steward notify --harness claude-code",
        "STEWARD_NTFY_URL=u sot-tui notify --harness claude-code",
        "cd /x; ~/bin/sot-tui notify --harness claude-code || true",
    ],
)
def test_only_the_notifier_entry_whose_event_another_tool_pushes_is_left_out(command: str) -> None:
    """Each need causes one push."""
    settings = {"hooks": {"Stop": [{"hooks": [hook(command)]}]}}
    before = copy.deepcopy(settings)
    there = hook_entries.with_hooks_installed(settings, "claude", "sot-tui", notify=True)
    assert pushes(there) == [("Stop", "", command), *PUSHES[1:]]
    assert ("Stop", "", "sot-tui hook stop-gently") in commands(there)
    assert hook_entries.find_missing_hook_entries(there, "claude", "sot-tui", notify=True) == []
    assert hook_entries.with_hooks_removed(there) == before
    # Ours goes again where another is added beside it.
    both = hook_entries.with_hooks_installed({}, "claude", "sot-tui", notify=True)
    both["hooks"]["Stop"].append({"hooks": [hook(command)]})
    assert sorted(pushes(hook_entries.with_hooks_installed(both, "claude", "sot-tui"))) == sorted(pushes(there))


@pytest.mark.parametrize(
    "command",
    ["sot-tui hook stop --notify --dry-run",
     "sot-tui notify --harness claude-code --dry-run", "sot-tui notify test", "sot-tui notify", "my-sot-tui notify x",
     "sot-tui notifyd --harness pi", "echo steward notifyd", "notify-send done"],
)  # fmt: skip
def test_entry_that_only_resembles_a_notifier_entry_belongs_to_the_user(command: str) -> None:
    settings = {"hooks": {"Notification": [{"hooks": [hook(command)]}]}}
    there = hook_entries.with_hooks_installed(settings, "claude", "sot-tui")
    assert ("Notification", "", command) in commands(there)
    assert len(commands(there)) == 1 + len(WITH_HOOKS["claude"].hooks)
    assert hook_entries.with_hooks_removed(there) == settings
    if command not in {"sot-tui notify test", "sot-tui notify"}:  # these push
        both = hook_entries.with_hooks_installed(settings, "claude", "sot-tui", notify=True)
        assert set(PUSHES) <= set(commands(both))


@pytest.mark.guard
def test_hook_that_the_user_wrapped_or_moved_does_not_count_as_ours():
    def under(event, command):
        return {"hooks": {event: [{"hooks": [{"type": "command", "command": command}]}]}}

    wrapped = under("UserPromptSubmit", "make lint && /bin/sot-tui hook prompt")
    assert hook_entries.with_hooks_removed(wrapped) == wrapped
    assert hook_entries.find_installed_entries(under("Stop", "/bin/sot-tui hook prompt"), "claude") == []
