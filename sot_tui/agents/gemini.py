"""The definition of Gemini CLI, which reports its state only in the window title."""

from sot_tui.agents.definition import AgentCliOptionKinds, AgentDefinition, HookSpec

_FOOTER = r"^ *%s.*\n[▄╭─].*\n[ │]*[>*] [^▄╭]*\Z"
"""The mode is shown just above the input box."""

TABLE = AgentDefinition(
    key="gemini",
    name="Gemini CLI",
    vendor="Google",
    program="gemini",
    new=("--session-id", "{id}"),
    resume=("--resume", "{id}"),
    folder="~/.gemini",
    conversation="tmp/*/chats/session-*-{short}.json*",
    titles=(("blocked", r"^✋ +Action Required"), ("working", r"^[✦⏲] "), ("idle", r"^◇ +Ready")),
    headings=(("question", r"\AAnswer Questions"),),
    package="@google/gemini-cli",
    options=AgentCliOptionKinds(
        switches="-d --debug --skip-trust -s --sandbox -y --yolo --screen-reader --raw-output --accept-raw-output-risk",
        prompts="-p --prompt -i --prompt-interactive --promptInteractive --query",
        selectors="-r --resume --session-id --session-file",
        once="-w --worktree",
        modes="--approval-mode -y --yolo",
        unchecked="-y --yolo --approval-mode=yolo",
        batch="-p --prompt -h --help -v --version --acp --experimental-acp -l --list-extensions --list-models "
        "--list-sessions --delete-session extension extensions gemma hook hooks mcp models skill skills",
    ),
    modes=(
        ("plan", _FOOTER % r"plan Shift\+Tab"),
        ("default", _FOOTER % r"Shift\+Tab to accept edits"),
        ("auto_edit", _FOOTER % "auto-accept edits"),
        ("yolo", _FOOTER % r"YOLO Ctrl\+Y"),
    ),
    farewell=r"gemini --resume '?([0-9a-f-]{36})",
    telltales=("GEMINI_CLI",),
    joins_as="gemini",
    settings=("settings.json",),
    instruction_files=("GEMINI.md",),
    project_settings=(".gemini/settings.json",),
    managed_settings=("/etc/gemini-cli/settings.json",),
    hooks_off=(("hooksConfig.enabled", False),),
    hooks_file="settings.json",
    hooks=(HookSpec("BeforeAgent", "mail --agent gemini"),),
    timeouts_per_second=1000,
    without_hooks="it is not told of messages, and may show no state",
    abilities="elsewhere, after sot-tui join, it gets messages at its next turn",
    loads_conversation_late=True,
)
