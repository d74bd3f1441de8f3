"""Reads the model that a Codex conversation is set to."""

from sot_tui.agents.chosen_model import ModelChoice
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value, search_log_backwards


def read_last_model(transcript: str) -> ModelChoice | None:
    for record in search_log_backwards(transcript, b'"model"'):
        payload = record.get("payload")
        if get_nested_text(payload, "type") == "thread_settings_applied":
            settings = get_nested_value(payload, "thread_settings")
            return ModelChoice(get_nested_text(settings, "model"), get_nested_text(settings, "reasoning_effort"))
        if record.get("type") == "turn_context":
            return ModelChoice(get_nested_text(payload, "model"), get_nested_text(payload, "effort"))
    return None
