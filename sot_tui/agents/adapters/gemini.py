"""The adapter of Gemini CLI."""

from collections.abc import Mapping, Sequence

from sot_tui.agents.adapters.interface import AgentAdapter
lazy from sot_tui.agents.adapters import permissions


class GeminiAdapter(AgentAdapter):
    def trusts_folder(self, environ: Mapping[str, str], project: str) -> bool | None:
        answer = permissions.read_gemini_trust(environ, project)
        return None if answer is None else answer == "trusted"

    def pass_on_trust(self, environ: Mapping[str, str], repository: str, folders: Sequence[str]) -> tuple[str, ...]:
        return permissions.build_gemini_trust_arguments(environ, repository, folders)

    def describe_stops(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> str | None:  # noqa: ARG002
        return permissions.describe_gemini_stops(arguments)

    def is_guarded(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> bool | None:
        return bool(self.describe_stops(environ, project, arguments))
