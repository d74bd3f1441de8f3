"""Step 57: what is remembered about pull requests and servers."""

from collections.abc import Mapping
from typing import Any

from sot_tui.base import paths
lazy from sot_tui.migrations.files import BackedUpFiles


def convert_remotes(files: BackedUpFiles, environ: Mapping[str, str]) -> None:
    state = paths.tui_state_folder(environ)
    files.remove(f"{state}/pulls.json")  # a cache of the first releases
    files.edit_json(f"{state}/pull-requests.json", _drop_incomplete_pull_requests)
    files.edit_json(f"{state}/servers.json", _record_offered_secrets)


def _drop_incomplete_pull_requests(fields: dict[str, Any]) -> None:
    """Those that were copied from `pulls.json` have no base, and are fetched again."""
    for cached in fields["repositories"].values():
        if cached.get("pulls"):
            cached["pulls"] = [pull for pull in cached["pulls"] if pull.get("base")]


def _record_offered_secrets(fields: dict[str, Any]) -> None:
    """Release 0.7 did not record which secrets were declined. Any may have been sent, and the rest is offered again."""
    for link in fields["links"]:
        if link.get("has_offered_secrets") and link.get("declined_secrets") is None:
            del link["has_offered_secrets"]
            link["declined_secrets"] = {"files": [], "has_phone": False}
