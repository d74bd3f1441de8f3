"""The ticked options of multi-select questions that are not submitted yet."""

lazy from sot_tui.fleet.values.requests import PendingAgentRequest
lazy from sot_tui.screens.answers.questions import AgentQuestion

_MAX_REQUESTS = 100


class TickedOptions:
    """Stores the ticked options of each request. If a request changes but keeps its id, its ticks are cleared."""

    def __init__(self) -> None:
        self._keys: dict[PendingAgentRequest, frozenset[str]] = {}

    def list_ticked_option_keys(self, question: AgentQuestion | None) -> tuple[str, ...]:
        """Return the keys of the ticked options, in order."""
        return tuple(sorted(self._keys.get(question.request, ()))) if question and self._keys else ()

    def toggle(self, question: AgentQuestion, key: str) -> None:
        """Tick an option, or remove its tick."""
        # Removing the entry first moves it to the end, so that the least recently used one is dropped.
        self._keys[question.request] = self._keys.pop(question.request, frozenset()) ^ {key}
        if len(self._keys) > _MAX_REQUESTS:
            del self._keys[next(iter(self._keys))]
