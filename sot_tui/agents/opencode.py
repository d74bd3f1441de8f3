"""The definition of opencode. opencode 2 reports its state; for opencode 1 the state is read from the screen."""

from sot_tui.agents.definition import AgentCliOptionKinds, AgentDefinition

TABLE = AgentDefinition(
    key="opencode",
    name="opencode",
    program="opencode",
    no_update_variables=(("OPENCODE_DISABLE_AUTOUPDATE", "1"),),
    search=("~/.local/bin", "~/.opencode/bin"),
    resume=("--session", "{id}"),
    fork=("--session", "{id}", "--fork"),
    screen=(("working", r"\besc (?:again to )?interrupt\b"), ("idle", r"ctrl\+p(?: commands|$)")),
    project_files=("opencode.json", "opencode.jsonc"),
    app="opencode",
    generic=("Permission needs input", "Input needs response"),
    headings=(("permission", r"\A△ (?:Permission required|Always allow)"),),
    telltales=("OPENCODE", "OPENCODE_PID"),
    package="@opencode/cli",
    older_packages=("opencode-ai",),
    options=AgentCliOptionKinds(
        switches="--standalone --auto -c --continue --fork --print-logs --pure --mdns --mini --no-replay",
        selectors="-c --continue -s --session --fork",
        modes="--agent",
        batch="-h --help -v --version acp agent api attach auth db debug export github import mcp mini models pair "
        "plugin pr providers reload run serve service session stats uninstall update upgrade web",
        local="--server",
        takes_prompt=False,
    ),
    farewell=r"opencode -s (ses_\w+)",
    # The background service of version 2 would run every row's commands with the identity of the first one.
    private_server="--standalone",
    joins_as="opencode",
)
