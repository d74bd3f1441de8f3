"""The definition of Claude Code, which reports its state to the terminal and also writes it to a per-session file."""

from sot_tui.agents.definition import DAY_S, NOTIFY, AgentCliOptionKinds, AgentDefinition, HookSpec
from sot_tui.agents.report import NO_NETWORK, RETRYING

ASK_TOOL = "AskUserQuestion"

_FOOTER = r"─\n(?:[^─\n]*\n){0,5} *[⏸⏵►]+ %s on\b[^─]*\Z"
"""The mode is shown below the input box, after the user's status line."""

_SPINNER = r"^[·✢✳✶✻✽*] "
_RETRY_COUNTDOWN = r".*(?:\n  .*){0,3}·\s+[Rr]etrying\s+in\s+\d"
"""The rest of an error, which may be wrapped, up to `· retrying in 19s`."""

TABLE = AgentDefinition(
    key="claude",
    name="Claude Code",
    vendor="Anthropic",
    program="claude",
    search=("~/.local/bin", "~/.claude/local"),
    new=("--session-id", "{id}"),
    resume=("--resume", "{id}"),
    fork=("--resume", "{id}", "--fork-session"),
    saves_fork_late=True,
    # The survey could be mistaken for a dialog, and one key in the agent view moves the conversation out of its row.
    environment=(("CLAUDE_CODE_DISABLE_FEEDBACK_SURVEY", "1"), ("CLAUDE_CODE_DISABLE_AGENT_VIEW", "1")),
    folder="~/.claude",
    folder_variable="CLAUDE_CONFIG_DIR",
    conversation="projects/*/{id}.jsonl",
    app="claude-code",
    allow_reading=("--allowedTools", "Read(/{folder}/**)"),
    reports_done=True,
    turn_over=r"^\d+ .* still running$",
    command_part=r"^b[a-z0-9]{8}$",
    vague="dialog open",
    vague_dialogs=(("permission prompt", "permission"), ("input needed", "question")),
    question_tool=ASK_TOOL,
    restart_advice="A running Claude Code takes prompts and messages after a restart.",
    untrusted_exit_text="didn't start because this folder isn't trusted",
    retry_notices=(
        (NO_NETWORK, rf"{_SPINNER}(?:Connection|Unable to connect){_RETRY_COUNTDOWN}"),
        (RETRYING, _SPINNER + _RETRY_COUNTDOWN),
    ),
    headings=(
        ("question", r"\A(?:(?:← +)?[☐☒✔] |Ask ·)"),
        ("permission", r"\A(?:Bash command|(?:Edit|Create|Overwrite|Read) file|Tool use)"),
        ("plan", r"\AReady to code\?"),
        ("trust", r"Accessing workspace|Do you trust|Trust this folder\?|Quick safety check|Bypass Permissions mode"),
        ("trust", r"\ATrust this repository\b"),
        ("api-key", r"custom API key|use this API key"),
        ("mcp", r"MCP servers?\b"),
        ("auto-mode", r"^Auto mode(?!.*needs your approval)|[Ee]nable auto mode"),
        ("login", r"[Ss]elect login method|Log in to"),
    ),
    phrases=(
        ("resume", r"Resume (?:from summary|full session)"),
        ("plan", r"Ready to code\?|has written up a plan|Exit plan mode\?"),
        ("limit", r"limit to reset|(?:hit|reached) your .*limit"),
    ),
    package="@anthropic-ai/claude-code",
    options=AgentCliOptionKinds(
        switches="--allow-account-switch --allow-dangerously-skip-permissions --ax-screen-reader --bare --brief "
        "--chrome -c --continue --dangerously-skip-permissions --disable-slash-commands --fork-session --ide "
        "--exclude-dynamic-system-prompt-sections --no-chrome --restricted --safe-mode --strict-mcp-config --tmux "
        "--verbose --enable-auto-mode",
        lists="--add-dir --allowedTools --allowed-tools --betas --disallowedTools --disallowed-tools --file "
        "--mcp-config --tools",
        prompts="--cloud --prefill",
        selectors="-c --continue -r --resume --session-id --fork-session --from-pr --teleport",
        once="-n --name -w --worktree --tmux --file",
        modes="--permission-mode --dangerously-skip-permissions",
        unchecked="--dangerously-skip-permissions --permission-mode=bypassPermissions",
        model="--model",
        batch="-p --print -h --help -v --version --bg --background --cloud --desktop --environment accept-program "
        "agents attach auth auto-mode doctor gateway import install kill logs mcp plugin plugins purge "
        "remote-control respawn rm setup-token stop ultrareview update upgrade",
    ),
    modes=(
        ("plan", _FOOTER % "plan mode"),
        ("dontAsk", _FOOTER % "don.t ask"),
        ("default", _FOOTER % "manual mode"),
        ("acceptEdits", _FOOTER % "accept edits"),
        ("auto", _FOOTER % "auto mode"),
        ("bypassPermissions", _FOOTER % "bypass permissions"),
    ),
    start_modes=(
        ("auto", "--permission-mode auto"),
        ("accept edits", "--permission-mode acceptEdits"),
        ("manual", "--permission-mode default"),
        ("plan", "--permission-mode plan"),
    ),
    unattended_mode="auto",
    mode_key="permissionMode",
    allow_unchecked="--allow-dangerously-skip-permissions",
    marks=(
        "AI_AGENT",
        "CLAUDECODE",
        "CLAUDE_CODE_CHILD_NOTES_DIR",
        "CLAUDE_CODE_CHILD_SESSION",
        "CLAUDE_CODE_ENTRYPOINT",
        "CLAUDE_CODE_MESSAGING_SOCKET",
        "CLAUDE_CODE_MESSAGING_TOKEN",
        "CLAUDE_CODE_SESSION_ATTENDED",
        "CLAUDE_EFFORT",
        "CLAUDE_PID",
    ),
    telltales=("CLAUDE_PID", "CLAUDECODE"),
    session_variable="CLAUDE_CODE_SESSION_ID",
    accounts="~/.claude-auth",
    status_line="--settings",
    settings=("settings.json",),
    instruction_files=("CLAUDE.md", "CLAUDE.local.md"),
    project_settings=(".claude/settings.json", ".claude/settings.local.json"),
    managed_settings=tuple(
        f"{folder}/managed-settings{end}"
        for folder in ("/etc/claude-code", "/Library/Application Support/ClaudeCode")
        for end in (".json", ".d/*.json")
    ),
    hooks_off=(("disableAllHooks", True), ("env.SOT_COMM_HOOKS", "off")),
    managed_hooks_off=(("allowManagedHooksOnly", True),),
    managed_rules_only="allowManagedPermissionRulesOnly",
    hooks_file="settings.json",
    hooks=(
        HookSpec("SessionStart", "session-start", timeout_s=30),
        HookSpec("UserPromptSubmit", "prompt"),
        HookSpec("PreToolUse", "blocked", ASK_TOOL),
        HookSpec("PreToolUse", "subagent", "Bash", timeout_s=5),
        HookSpec("PermissionRequest", "ask", timeout_s=DAY_S),
        HookSpec("PostToolUse", "after-tool"),
        HookSpec("Stop", "stop-gently", timeout_s=30),
        HookSpec("StopFailure", "failure"),
        HookSpec("SessionStart", "watch"),
        HookSpec("CwdChanged", "watch"),  # changing directory clears the watch list
        HookSpec("PostToolUseFailure", "tool-failed"),
        HookSpec("FileChanged", "bell", wakes=True),
        HookSpec("Elicitation", "form"),
    ),
    # No SubagentStop hook, because sub-agents send no notifications.
    push_hooks=(
        HookSpec("Stop", "stop-gently --notify", timeout_s=90),
        HookSpec(
            "Notification",
            "--harness claude-code",
            "permission_prompt|agent_needs_input|elicitation_dialog|elicitation_url_dialog",
            timeout_s=90,
            verb=NOTIFY,
        ),
        HookSpec("SessionEnd", "--harness claude-code", verb=NOTIFY),
    ),
    abilities="can be answered in any terminal, and prompted and messaged there if it was started after setup",
    abilities_without_hooks="can be answered and messaged only if started from sot-tui",
    without_hooks="it cannot be answered or messaged",
    trial=("--permission-mode", "default", "--settings", '{"permissions":{"ask":["Bash"]}}'),
    prompts_by="plugin",
    has_protocol_screen=True,
)
