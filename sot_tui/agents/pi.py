"""The definition of pi. pi 1 reports its state; for older releases the state is read from the on-screen spinner."""

from sot_tui.agents.definition import AgentCliOptionKinds, AgentDefinition

TABLE = AgentDefinition(
    key="pi",
    name="pi",
    program="pi",
    resume=("--session", "{id}"),
    fork=("--fork", "{id}"),
    folder="~/.pi/agent",
    folder_variable="PI_CODING_AGENT_DIR",
    screen=(("working", r"^[ ─]*[\u2801-\u28ff] \w"), ("idle", r"[%?]/[\d.]+[kM]\b")),
    app="pi",
    reports_done=True,
    telltales=("PI_CODING_AGENT",),
    package="@earendil-works/pi-coding-agent",
    older_packages=("@mariozechner/pi-coding-agent",),
    options=AgentCliOptionKinds(
        switches="-c --continue -r --resume --no-session --no-tools -nt --no-builtin-tools -nbt --no-extensions -ne "
        "--no-mcp --no-skills -ns --no-prompt-templates -np --no-themes --no-context-files -nc --verbose --approve -a "
        "--no-approve -na --offline",
        selectors="-c --continue -r --resume --session --session-id --fork",
        once="-n --name",
        batch="-p --print -h --help -v --version --mode --export --list-models auth config install list mcp remove "
        "uninstall update",
        long_short_options=True,
    ),
    farewell=r"pi --session ([0-9a-f-]{36})",
    joins_as="pi",
)
