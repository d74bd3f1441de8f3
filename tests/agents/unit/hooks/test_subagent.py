"""Which commands of a subagent are denied, and that a session's own never are."""

from pathlib import Path

import pytest

from sot_tui.agents.catalog import WITH_HOOKS
from sot_tui.cli import dispatch
from sot_tui.hooks import subagent
from sot_tui.hooks.hook_input import HookInput
from sot_tui.identity.ancestry import AncestorChain, AncestorProcess, analyze_ancestry


def event(command: object, **more: object) -> HookInput:
    return HookInput({"tool_name": "Bash", "tool_input": {"command": command}, **more})


@pytest.mark.parametrize(
    "command",
    [
        "comm-poll.sh",
        "~/.sot-comm/bin/comm-send.sh @h hi",
        "cd x && bash comm-join.sh --name y",
        "$(comm-list.sh)",
        "X='comm-relay.sh'; $X send @h",
        "sot-tui send @h hi",
        "/x/.venv/bin/sot-tui  poll",
        "'sot-tui' status working x",
        "sot-tui \\\n  leave",
        "python -m sot_tui poll",
        "sot-tui worktree-new x",
        "sot-tui session-start",
    ],
)
def test_mail_command_is_denied_to_a_subagent_but_not_to_a_session(command: str) -> None:
    why = subagent.subagent_denial_reason(event(command, agent_id="a1"))
    assert why is not None
    assert why.startswith("A subagent uses no mail: `")
    assert "\n" not in why
    assert subagent.subagent_denial_reason(event(command)) is None
    assert subagent.subagent_denial_reason(event(command, agent_id="")) is None
    assert subagent.subagent_denial_reason(event(command, agent_id=None)) is None


@pytest.mark.parametrize("agent_id", [7, ["a"], {"a": 1}, "a", True])
def test_subagent_is_recognized_whatever_the_type_of_its_id(agent_id: object) -> None:
    assert subagent.subagent_denial_reason(event("comm-poll.sh", agent_id=agent_id))


@pytest.mark.parametrize(
    "command",
    [
        "ls",
        "git log --oneline",
        "mycomm-poll.sh",
        "my-comm-poll.sh",
        "comm-poll.shell",
        "comm -12 a b",
        "sot-tui --help",
        "sot-tui",
        "ls sot-tui/sends",
        "sot-tui sending",
        "sot-tuition send",
        "pytest tests -k sot_tui",
        "",
        7,
        None,
    ],
)
def test_subagent_may_run_a_command_that_uses_no_mail(command: object) -> None:
    assert subagent.subagent_denial_reason(event(command, agent_id="a1")) is None


@pytest.mark.parametrize(("fields", "is_denied"), [({"agent_id": "a1"}, True), ({}, False)])
def test_only_the_main_agent_may_call_our_tools(fields, is_denied):
    assert bool(subagent.subagent_denial_reason(HookInput({"tool_name": "mcp__sot__poll", **fields}))) is is_denied


def test_every_verb_is_classified_as_allowed_or_denied_for_subagents() -> None:
    """A verb that is named nowhere here would be open to subagents by forgetting."""
    of_a_person = {"explain", "doctor", "info", "hook", "hooks", "install", "service"}
    of_a_person |= {"screen", "record", "show", "web", "completion", "man"}
    of_a_person |= {"notify", "notifyd", "session-metadata", "needs", "away", "find", "finished", "changes"}
    of_a_person |= {"setup", "prompt", "prompt-channel", "machine", "accept", "reject"}
    named = {verb for verb in dispatch.SUBCOMMANDS if verb.startswith(subagent.SESSION_VERBS)}
    assert set(dispatch.SUBCOMMANDS) - of_a_person <= named | of_a_person
    assert not named & of_a_person


def test_ancestry_walk_cannot_tell_a_subagent_from_its_session() -> None:
    """LIM-07: ancestry cannot tell a subagent from its session.

    In Claude Code a hook blocks the subagent. In Codex, only its instructions hold it back.
    """
    chain = (
        AncestorProcess(("/bin/zsh", "-c", "comm-poll.sh")),
        AncestorProcess(("claude",)),
        AncestorProcess(("-zsh",)),
    )
    assert analyze_ancestry(AncestorChain(chain, complete=True), "").identity_refusal_reason("") is None
    guarded = {agent for agent, table in WITH_HOOKS.items() if any(entry.words == "subagent" for entry in table.hooks)}
    assert guarded == {"claude"}
    root = Path(__file__).parents[4]
    skill = root / "sot_tui/skills/sot-comm/SKILL.md"
    told = " ".join(skill.read_text(encoding="utf-8").split())
    assert (
        "A subagent, and an agent that you start inside your session, has no address: it neither sends nor reads"
        in told
    )
