"""The adapter of Gemini CLI."""

# ruff: noqa: PLC0415  (hooks load this module, so a capability imports its own code)

from __future__ import annotations

from sot_tui.agents.adapters.interface import AgentAdapter
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence


class GeminiAdapter(AgentAdapter):
    def trusts_folder(self, environ: Mapping[str, str], project: str) -> bool | None:
        from sot_tui.agents.adapters import permissions

        answer = permissions.read_gemini_trust(environ, project)
        return None if answer is None else answer == "trusted"

    def pass_on_trust(self, environ: Mapping[str, str], repository: str, folders: Sequence[str]) -> tuple[str, ...]:
        from sot_tui.agents.adapters import permissions

        return permissions.build_gemini_trust_arguments(environ, repository, folders)

    def describe_stops(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> str | None:  # noqa: ARG002
        from sot_tui.agents.adapters import permissions

        return permissions.describe_gemini_stops(arguments)

    def is_guarded(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> bool | None:
        return bool(self.describe_stops(environ, project, arguments))
