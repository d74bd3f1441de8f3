"""Records the model that the user chose in one of our terminals, for the agent's next start."""

from sot_tui.agents import catalog, chosen_model, conversations
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.hooks.hook_input import HookInput

_USER_SOURCES = frozenset({"command", "picker", "sdk"})
"""The agent also switches by itself, as to a fallback model."""


def record_model_switch(home: CommHome, row_folder: str, agent: str, event: HookInput) -> None:
    """Raises OSError."""
    if event.get_str("source") not in _USER_SOURCES or event.get_str("agent_id"):
        return
    choice = chosen_model.ModelChoice(event.get_str("requested_model") or "default")
    chosen_model.store_choice(home.disk, row_folder, agent, choice)
    # The conversation may later be resumed in another terminal, which looks up these arguments.
    earlier = conversations.read_extra_arguments(home, row_folder, agent)
    argv = chosen_model.replace_model(catalog.get_agent_definition(agent), earlier, choice)
    conversation = conversations.read_conversation_id(home, row_folder, agent) or ""
    conversations.store_extra_arguments(home, row_folder, agent, conversation, argv)
