"""opencode: it reports nothing, so its state is read from the hints below its input box."""

from sot_tui.agents.table import Table

TABLE = Table(
    key="opencode",
    name="opencode",
    program="opencode",
    search=("~/.local/bin", "~/.opencode/bin"),
    resume=("--session", "{id}"),
    fork=("--session", "{id}", "--fork"),
    screen=(("working", r"\besc (?:again to )?interrupt\b"), ("idle", r"ctrl\+p(?: commands|$)")),
    headings=(("permission", r"\A△ (?:Permission required|Always allow)"),),
    telltales=("OPENCODE", "OPENCODE_PID"),
    package="opencode-ai",
    joins_as="opencode",
)
