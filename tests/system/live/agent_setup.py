"""Configures each real agent as for a returning user, and points it at a fake API."""

import json
from contextlib import ExitStack
from datetime import UTC, datetime

import pytest

from tests.support.programs import require_program
from tests.system.live.fake_api import FakeModelApi, ToolCall

KEY = "sk-ant-stand-in-not-a-real-key-000000"
LONG = "\n".join(["touch big", *(f"echo line{number}" for number in range(60))])
COLOURS = {
    "question": "Which colour shall it be?",
    "header": "Colour",
    "options": [{"label": "Red", "description": "like a rose"}, {"label": "Blue", "description": "like the sea"}],
}
WAITING_QUESTION = "message_user/request_user_input"
WAIT = "until test -e go; do sleep 0.2; done"
_ESCALATED = {"sandbox_permissions": "require_escalated", "justification": "to have it"}
_TOUCH = {"command": "touch one", "description": "Make the file"}
CALLS = {
    "claude": {
        "make one": ToolCall("Bash", _TOUCH),
        "long one": ToolCall("Bash", {"command": LONG}),
        "run the tests": ToolCall("Bash", {"command": 'python3 -c \'open("tested", "w")\''}),
        "build it": ToolCall(
            "Bash", {"command": "sh wait", "description": "Build the site", "run_in_background": True}
        ),
        "get a helper": ToolCall(
            "Agent", {"description": "Read on", "prompt": "wait for go", "run_in_background": True}
        ),
        "wait for go": ToolCall("Bash", {"command": "sh wait", "description": "Run the test suite"}),
        "ask me": ToolCall("AskUserQuestion", {"questions": [{**COLOURS, "multiSelect": False}]}),
        "run comm-poll.sh": ToolCall("Bash", {"command": "comm-poll.sh"}),
        "join them": ToolCall("Bash", {"command": "sot-tui join"}),
        "door-test`": ToolCall("Bash", {"command": "touch door-test"}),
    },
    "codex": {
        "make one": ToolCall("exec_command", {"cmd": "touch one", **_ESCALATED}),
        "long one": ToolCall("exec_command", {"cmd": LONG, **_ESCALATED}),
        "ask me": ToolCall(
            "request_user_input_async", {"questions": [{"title": COLOURS["question"], "options": ["Red", "Blue"]}]}
        ),
        "run comm-poll.sh": ToolCall("exec_command", {"cmd": "comm-poll.sh", **_ESCALATED}),
        "door-test`": ToolCall("exec_command", {"cmd": "touch door-test", **_ESCALATED}),
    },
    "gemini": {
        "make one": ToolCall("run_shell_command", _TOUCH),
        "ask me": ToolCall("ask_user", {"questions": [{**COLOURS, "type": "choice"}]}),
    },
    "copilot": {"make one": ToolCall("bash", _TOUCH)},
    "opencode": {
        "make one": ToolCall("shell", {"command": "touch one"}),
        "ask me": ToolCall("question", {"questions": [COLOURS]}),
    },
    "pi": {"make one": ToolCall("bash", {"command": "touch one"})},
    "qwen": {"make one": ToolCall("run_shell_command", _TOUCH)},
}


def call_tool(agent, name, /, **values):
    """Return a call of one of our tools, which Claude Code and Codex have only if we started them."""
    separator = "/" if agent == "codex" else "__"
    return ToolCall(f"mcp__sot{separator}{name}", values)


def add_file_in_codex(path, *lines):
    added = "".join(f"+{line}\n" for line in lines)
    return ToolCall("apply_patch", {"patch": f"*** Begin Patch\n*** Add File: {path}\n{added}*** End Patch"})


def claude(machine, url, trusted):
    machine.write(
        ".claude.json",
        {
            "hasCompletedOnboarding": True,
            "theme": "dark",
            "customApiKeyResponses": {"approved": [KEY[-20:]], "rejected": []},
            "projects": {str(machine.project): {"hasTrustDialogAccepted": trusted}},
        },
    )
    allowed = ["Bash(sh wait)", "Bash(comm-poll.sh)", "Bash(sot-tui join)", "Bash(sot-tui poll)"]
    machine.write(".claude/settings.json", {"permissions": {"ask": ["Bash(touch:*)"], "allow": allowed}})
    (machine.project / "wait").write_text(WAIT)
    quiet = {"DISABLE_AUTOUPDATER": "1", "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1"}
    quiet["CLAUDE_CODE_DISABLE_OFFICIAL_MARKETPLACE_AUTOINSTALL"] = "1"
    return {"ANTHROPIC_BASE_URL": url, "ANTHROPIC_API_KEY": KEY, **quiet}


def tell_codex_of_version(machine, version):
    """Its check for updates stays on. With a fresh answer, it asks no outside host."""
    machine.write(".codex/version.json", {"latest_version": version, "last_checked_at": datetime.now(UTC).isoformat()})


def codex(machine, url, trusted):
    """No model is named, so Codex takes its default. With a name that it does not list, it would have other tools."""
    tell_codex_of_version(machine, "0.0.1")
    machine.write(
        ".codex/config.toml",
        'model_provider = "here"\napproval_policy = "on-request"\n'
        'sandbox_mode = "workspace-write"\nanalytics.enabled = false\n'
        f'[model_providers.here]\nname = "here"\nbase_url = "{url}/v1"\nwire_api = "responses"\n'
        + (f'[projects."{machine.project}"]\ntrust_level = "trusted"\n' if trusted else ""),
    )
    return {}


def _allow_waiting_questions(machine, api):
    """By default, Codex can use `WAITING_QUESTION` only in plan mode."""
    api.calls["ask me"] = ToolCall(WAITING_QUESTION, {"questions": [{"id": "colour", **COLOURS}]})
    settings = "features.default_mode_request_user_input = true\n"
    machine.write(".codex/config.toml", settings + (machine.home / ".codex/config.toml").read_text())


def gemini(machine, url, _trusted):
    settings = {"security": {"auth": {"selectedType": "gemini-api-key"}}}
    quiet = {"privacy": {"usageStatisticsEnabled": False}, "general": {"enableAutoUpdate": False}}
    machine.write(".gemini/settings.json", settings | quiet)
    return {"GEMINI_API_KEY": KEY, "GOOGLE_GEMINI_BASE_URL": url}


def copilot(_machine, url, _trusted):
    provider = {"COPILOT_PROVIDER_BASE_URL": url, "COPILOT_PROVIDER_TYPE": "anthropic", "COPILOT_PROVIDER_API_KEY": KEY}
    # GitHub chooses an account's default model. This is the first that `copilot help config` lists.
    return {"COPILOT_OFFLINE": "true", "COPILOT_MODEL": "claude-sonnet-5.5", **provider}


def opencode(_machine, url, _trusted):
    provider = {"anthropic": {"options": {"baseURL": f"{url}/v1", "apiKey": KEY}}}
    # It chooses the provider's model itself. By default it would run every command without asking.
    settings = {"enabled_providers": ["anthropic"], "permission": {"bash": "ask"}, "provider": provider}
    quiet = {"OPENCODE_DISABLE_MODELS_FETCH": "1", "OPENCODE_DISABLE_AUTOUPDATE": "1"}
    return {"OPENCODE_CONFIG_CONTENT": json.dumps(settings), **quiet}


def pi(machine, url, _trusted):
    machine.write(".pi/agent/models.json", {"providers": {"anthropic": {"baseUrl": url, "apiKey": KEY}}})
    return {"PI_OFFLINE": "1"}


def qwen(machine, url, _trusted):
    quiet = {"privacy": {"usageStatisticsEnabled": False}, "general": {"enableAutoUpdate": False}}
    machine.write(".qwen/settings.json", {"security": {"auth": {"selectedType": "anthropic"}}} | quiet)
    # This is its default with an API key. It gets the same tools as over OpenAI's protocol, which the stand-in lacks.
    return {"ANTHROPIC_BASE_URL": url, "ANTHROPIC_API_KEY": KEY, "ANTHROPIC_MODEL": "qwen3.7-max"}


@pytest.fixture
def set_up(machine, monkeypatch, request):
    """Return a function that configures one agent and returns its fake API."""
    with ExitStack() as stack:

        def make(agent, *, trusted=True, hooks=False):
            require_program(agent)
            api = stack.enter_context(FakeModelApi(2.0, CALLS[agent]))
            for name, value in globals()[agent](machine, api.url, trusted).items():
                monkeypatch.setenv(name, value)
            if agent == "codex" and request.node.get_closest_marker("waiting_questions"):
                _allow_waiting_questions(machine, api)
            if hooks:
                machine.run("hooks", "install", "--agent", agent)
            return api

        yield make
