"""Gemini CLI: its whole state stands in the title of its window."""

from sot_tui.agents.table import Entry, Table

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
    telltales=("GEMINI_CLI",),
    joins_as="gemini",
    settings=("settings.json",),
    project_settings=(".gemini/settings.json",),
    managed_settings=("/etc/gemini-cli/settings.json",),
    hooks_off=(("hooksConfig.enabled", False),),
    hooks_file="settings.json",
    hooks=(Entry("BeforeAgent", "mail --agent gemini"),),
    newer_hooks=(("mail --agent gemini", ""),),
    timeouts_per_second=1000,
    doors="answers by keys, in rows; mail at its next turn",
)
