"""Builds the hook output that refuses a tool call of Claude Code, and tells it why.

In a plan's sandbox a question would fail anyway, but with a message that names neither the cause nor a way on.
"""

from collections.abc import Mapping

lazy from sot_tui.agents.sandboxes.interface import SANDBOX_VARIABLE
lazy from sot_tui.hooks.hook_input import HookInput

_HOW_TO_ASK = (
    "Nobody is here to answer this tool. Do what you can without the answer, and then end your turn with the line "
    "`SITREP-QUESTION: your question`. Your user's answer comes as your next prompt."
)


def deny_call(reason: str) -> dict[str, object]:
    decision = {"permissionDecision": "deny", "permissionDecisionReason": reason}
    return {"hookSpecificOutput": {"hookEventName": "PreToolUse", **decision}}


def deny_question(event: HookInput, environ: Mapping[str, str]) -> dict[str, object] | None:
    return deny_call(_HOW_TO_ASK) if _is_nobody_asked(event, environ) else None


def _is_nobody_asked(event: HookInput, environ: Mapping[str, str]) -> bool:
    # A user who has entered the terminal may have chosen a mode that asks. Our plugin names no mode.
    if event.get_str("permission_mode") not in {"", "dontAsk"}:
        return False
    return bool(environ.get(SANDBOX_VARIABLE))
