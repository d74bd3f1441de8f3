"""The definition of GitHub Copilot CLI.

Copilot writes an event log for each session. It sends progress escape sequences only to terminals that it recognizes.
"""

from sot_tui.agents.definition import DAY_S, AgentCliOptionKinds, AgentDefinition, HookSpec

TABLE = AgentDefinition(
    key="copilot",
    name="Copilot CLI",
    vendor="GitHub",
    program="copilot",
    new=("--session-id", "{id}"),
    resume=("--resume={id}",),
    folder="~/.copilot",
    folder_variable="COPILOT_HOME",
    conversation="session-state/{id}/events.jsonl",
    progress=(("working", "[13]"), ("idle", "0")),
    headings=(
        ("trust", r"\AConfirm folder trust"),
        ("question", r"\ACopilot needs information"),
        ("plan", r"\APlan Ready for Review"),
    ),
    package="@github/copilot",
    options=AgentCliOptionKinds(
        lists="--allow-tool --deny-tool --available-tools --excluded-tools --secret-env-vars --allow-url --deny-url",
        prompts="-i --interactive -p --prompt --attachment",
        selectors="-r --resume --continue --session-id --connect",
        once="-n --name --fleet",
        modes="--mode --plan --autopilot --allow-all --yolo",
        batch="-p --prompt -h --help -v --version --acp --trust-folder app completion config help init instruction "
        "login lsp mcp memories plugin sandbox sessions skill update version workflow",
    ),
    session_variable="COPILOT_AGENT_SESSION_ID",
    joins_as="copilot",
    settings=("settings.json", "config.json", "hooks/sot-tui.json"),
    hooks_off=(("disableAllHooks", True),),
    project_files=("copilot-instructions.md", "copilot-instructions.*.md"),
    hooks_file="hooks/sot-tui.json",
    hooks=(
        HookSpec("permissionRequest", "ask --agent copilot", timeout_s=DAY_S),
        HookSpec("postToolUse", "mail --agent copilot"),
    ),
    extension="extensions/sot-tui/extension.mjs",
    after_install="Copilot CLI notices messages while idle only with extensions enabled: type /experimental on there.",
    hook_hides_dialog=True,
    without_hooks="it cannot be answered or messaged, and may show no state",
    abilities="elsewhere it can be answered while you are away, and messages need sot-tui join and /experimental on",
)
