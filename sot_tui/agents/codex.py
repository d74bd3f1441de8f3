"""The definition of Codex. Its status reports carry a state but no text, and it chooses its own conversation ids."""

from sot_tui.agents.definition import DAY_S, AgentCliOptionKinds, AgentDefinition, HookSpec, ServerArguments
from sot_tui.agents.report import NO_NETWORK, RETRYING

SERVER = ServerArguments("app-server", "--managed-daemon", ("-c", "--config", "--enable", "--disable"))

SHARED_SOCKET = "app-server-control/app-server-control.sock"
"""Where the server of all ordinary sessions listens, in the config folder."""

LOCKS = "thread-writer-locks"
"""The subfolder that holds one lock file per open thread."""

TABLE = AgentDefinition(
    key="codex",
    name="Codex",
    vendor="OpenAI",
    program="codex",
    # Commands run in a login shell, whose profile may reset PATH so that `sot-tui` is not found.
    start=("-c", "shell_environment_policy.set.PATH={path}"),
    # The shared server would run a row's hooks outside the row, and keep working after the row has ended.
    server=(SERVER.command, "--listen", "unix://{socket}"),
    client=("--remote", "unix://{socket}", "-C", "{root}"),  # without -C, Codex skips the trust prompt
    server_arguments=SERVER,
    serverless=("--no-daemon",),
    resume=("resume", "{id}"),
    fork=("fork", "{id}"),
    folder="~/.codex",
    folder_variable="CODEX_HOME",
    conversation="sessions/*/*/*/rollout-*-{id}.jsonl",
    titles=(("blocked", r"^\[ [!.] \] Action Required"),),
    app="codex",
    # The spacing marks that Unicode lists as Grapheme_Extend, such as the Bengali and Tamil AA.
    zero_width_marks="\u09be\u09d7\u0b3e\u0b57\u0bbe\u0bd7\u0cc0\u0cc2\u0cc7\u0cc8\u0cca\u0ccb\u0cd5\u0cd6"
    "\u0d3e\u0d57\u0dcf\u0ddf\u1b35\u1b44\ua9c0",
    reports_done=True,
    headings=(
        ("question", r"\AQuestion \d+/\d+"),
        ("trust", r"\A(?:Folder access|Hooks need review)"),
        ("plan", r"\AImplement this plan\?"),
    ),
    retry_notices=(
        (NO_NETWORK, r"^(?:[•◦] )?Reconnecting\.\.\. waiting for network \(\d"),
        (RETRYING, r"^(?:[•◦] )?Reconnecting\.\.\. \d+/\d+ \(\d"),
    ),
    package="@openai/codex",
    bundled_bubblewrap=(
        "../codex-resources/bwrap",  # from its own installer
        "../node_modules/@openai/codex-linux-*/vendor/*/codex-resources/bwrap",  # from `npm install --global`
        "../../codex-linux-*/vendor/*/codex-resources/bwrap",
    ),
    options=AgentCliOptionKinds(
        switches="--all --approve-for-me --cloud --dangerously-bypass-approvals-and-sandbox --full-auto --last "
        "--dangerously-bypass-hook-trust --include-non-interactive --no-alt-screen --no-daemon --oss --search "
        "--strict-config --worktree --yolo",
        lists="-i --image",
        prompts="-i --image",
        selectors="resume fork --last --all --include-non-interactive",
        once="--worktree",
        modes="-s --sandbox -a --ask-for-approval --approve-for-me --dangerously-bypass-approvals-and-sandbox --yolo "
        "--full-auto -c=approval_policy -c=sandbox_mode --config=approval_policy --config=sandbox_mode",
        model="--model -m -c=model --config=model",
        unrepeatable="--model -m",
        effort="-c=model_reasoning_effort --config=model_reasoning_effort",
        provider="-p --profile --oss -c=model_provider --config=model_provider",
        batch="-h --help -V --version agents app-server apply archive cloud completion debug delete doctor e exec "
        "exec-server features help login logout mcp mcp-server migrate-nfs-db migrate-rollouts plugin queue "
        "remote-control review sandbox unarchive update",
        local="--add-dir --worktree --oss --local-provider --cloud",
    ),
    start_modes=(
        ("never ask", "--ask-for-approval never --sandbox workspace-write"),
        ("auto review", "--approve-for-me"),
        ("read only", "--sandbox read-only"),
    ),
    unattended_mode="auto review",
    model_notice=r"• Model changed to (\S+)(?: (minimal|low|medium|high|xhigh|max|ultra))?(?: .*)?",
    session_variable="CODEX_THREAD_ID",
    joins_as="cx",
    settings=("config.toml",),
    project_settings=(".codex/config.toml",),
    managed_settings=("/etc/codex/*.toml",),
    hooks_off=(("features.hooks", False), ("features.codex_hooks", False)),
    managed_hooks_off=(("allow_managed_hooks_only", True),),
    hooks_file="hooks.json",
    hooks=(
        HookSpec("UserPromptSubmit", "prompt --agent codex"),
        HookSpec("PermissionRequest", "ask --agent codex", timeout_s=DAY_S),
        HookSpec("PostToolUse", "after-tool --agent codex"),
        HookSpec("Stop", "stop-gently --agent codex", timeout_s=30),
        HookSpec("Interrupt", "interrupt --agent codex", timeout_s=3),
    ),
    prompts_by="server",
    hook_hides_dialog=True,
    shows_blocked_stop=True,
    abilities="can be answered and prompted in any terminal. To get messages there, it must first run the command "
    "sot-tui join. If you started it with --no-daemon, it can be answered only after sot-tui away on",
    abilities_without_hooks="can be answered in any terminal. It gets messages once it is idle, if you start it "
    "from sot-tui or ask it to run sot-tui join",
    without_hooks="it learns of messages only once it is idle",
    trial=("--sandbox", "read-only", "--ask-for-approval", "on-request"),
    no_update_arguments=("-c", "check_for_update_on_startup=false"),
    restart_advice="Codex needs no restart to be answered or prompted.",
    after_install="When Codex asks to review the new hooks, trust them.",
)
