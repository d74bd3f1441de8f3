"""Gemini CLI: its whole state stands in the title of its window."""

from sot_tui.agents.table import Table

TABLE = Table(
    key="gemini",
    name="Gemini CLI",
    program="gemini",
    new=("--session-id", "{id}"),
    resume=("--resume", "{id}"),
    folder="~/.gemini",
    conversation="tmp/*/chats/session-*-{short}.json*",
    titles=(("blocked", r"^✋ +Action Required"), ("working", r"^[✦⏲] "), ("idle", r"^◇ +Ready")),
    headings=(("question", r"\AAnswer Questions"),),
    package="@google/gemini-cli",
    joins_as="gemini",
)
