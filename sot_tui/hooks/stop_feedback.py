"""Records the notices that the Stop hook sent to make an agent continue (`state/stop-feedback-<key>.jsonl`).

Such a notice does not start a new turn (WAK-15), but it looks like a prompt in the agent's transcript. This record is
used to tell notices from real prompts, and to count how often the turn was extended. It is cleared when the next turn
starts.
"""

import json
from collections.abc import Sequence

from sot_tui.comm import scratch
lazy from sot_tui.comm.home import CommHome

_NOTICE_PREFIXES = ("Stop hook feedback:", "<hook_prompt")
"""The prefixes with which Claude Code and Codex pass a Stop hook's notice to the model."""


def read_stop_hook_notices(home: CommHome, session: str) -> list[str]:
    """Return the notices that the Stop hook sent during the session's current turn, oldest first."""
    if not session:
        return []
    notices = []
    for line in scratch.read_file(home, _notices_file_name(session)).splitlines():
        try:
            notice = json.loads(line)
        except ValueError:
            continue  # a partial line from a crash
        if isinstance(notice, str):
            notices.append(notice)
    return notices


def record_stop_hook_notice(home: CommHome, session: str, notice: str) -> None:
    """Store the message (`notice`) with which the Stop hook keeps a turn from ending.

    Call this before sending the message to the agent.
    """
    scratch.append_line(home, _notices_file_name(session), json.dumps(notice, ensure_ascii=False))


def clear_stop_hook_notices(home: CommHome, session: str) -> None:
    """Delete the stored messages that the Stop hook sent to a session. Call it when a turn ends or starts."""
    if session:
        scratch.remove_file(home, _notices_file_name(session))


def is_stop_hook_feedback(text: str, notices: Sequence[str] = ()) -> bool:
    """Return whether a prompt in a transcript came from the Stop hook rather than from the user.

    It did if it starts with a known prefix, or contains one of `notices`, the messages that the hook has sent.
    """
    return text.startswith(_NOTICE_PREFIXES) or any(notice in text for notice in notices)


def _notices_file_name(session: str) -> str:
    return f"stop-feedback-{session}.jsonl"
