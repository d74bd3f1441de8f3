"""The user's acceptances and rejections on disk: `tui/decisions.json`. While an engine runs, only that writes it."""

from sot_tui.base.json_file import StateFile
from sot_tui.git.decisions.values import Decision

DECISION_FILE = StateFile(
    "decisions.json", dict[str, Decision], "decisions", advice="move it away to accept tasks again"
)
"""By task id, oldest first."""
