"""Codex: it reports its state to its terminal, without words, and chooses the ids of its conversations itself."""

from sot_tui.agents.table import DAY_S, Entry, Options, Table

SERVER, SHARED, _UNIX = "app-server", "--managed-daemon", "unix://"
"""The arguments that make it a server, and the one that plain sessions share."""

SETTINGS = frozenset({"-c", "--config", "--enable", "--disable"})
"""Options with a value that may stand before a subcommand."""

LOCKS = "thread-writer-locks"
"""Its folder with a lock for each open thread."""

PLAN_QUESTION = "Implement this plan?"
"""The heading of the menu that follows a plan. Only its terminal knows of it."""

SANDBOX_STEP = "sot-tui hooks install --sandbox"
"""What lets the message commands out of its sandbox."""

TABLE = Table(
    key="codex",
    name="Codex",
    program="codex",
    # Its commands run in a login shell, whose profile may set PATH anew: then `sot-tui` would not be found.
    start=("-c", "shell_environment_policy.set.PATH={path}"),
    # The shared server would run a row's hooks outside the row, and go on working after the row's end.
    server=(SERVER, "--listen", "unix://{socket}"),
    client=("--remote", "unix://{socket}", "-C", "{root}"),  # without -C it asks no question of trust
    serverless=("--no-daemon",),
    resume=("resume", "{id}"),
    fork=("fork", "{id}"),
    folder="~/.codex",
    folder_variable="CODEX_HOME",
    conversation="sessions/*/*/*/rollout-*-{id}.jsonl",
    titles=(("blocked", r"^\[ [!.] \] Action Required"),),
    app="codex",
    reports_done=True,
    headings=(
        ("question", r"\AQuestion \d+/\d+"),
        ("trust", r"\A(?:Folder access|Hooks need review)"),
        ("plan", r"\AImplement this plan\?"),
    ),
    package="@openai/codex",
    options=Options(
        switches="--all --approve-for-me --cloud --dangerously-bypass-approvals-and-sandbox --full-auto --last "
        "--dangerously-bypass-hook-trust --include-non-interactive --no-alt-screen --no-daemon --oss --search "
        "--strict-config --worktree --yolo",
        lists="-i --image",
        prompts="-i --image",
        selectors="resume fork --last --all --include-non-interactive",
        once="--worktree",
        modes="-s --sandbox -a --ask-for-approval --approve-for-me --dangerously-bypass-approvals-and-sandbox --yolo "
        "--full-auto -c=approval_policy -c=sandbox_mode --config=approval_policy --config=sandbox_mode",
        batch="-h --help -V --version agents app-server apply archive cloud completion debug delete doctor e exec "
        "exec-server features help login logout mcp mcp-server migrate-nfs-db migrate-rollouts plugin queue "
        "remote-control review sandbox unarchive update",
        local="--add-dir --worktree --oss --local-provider --cloud",
    ),
    session_variable="CODEX_THREAD_ID",
    joins_as="cx",
    settings=("config.toml",),
    project_settings=(".codex/config.toml",),
    managed_settings=("/etc/codex/*.toml",),
    hooks_off=(("features.hooks", False), ("features.codex_hooks", False)),
    managed_hooks_off=(("allow_managed_hooks_only", True),),
    hooks_file="hooks.json",
    hooks=(
        Entry("UserPromptSubmit", "prompt --agent codex"),
        Entry("PermissionRequest", "ask --agent codex", timeout_s=DAY_S),
        Entry("PostToolUse", "after-tool --agent codex"),
        Entry("Stop", "stop-gently --agent codex", timeout_s=30),
        Entry("Interrupt", "interrupt --agent codex", timeout_s=3),
    ),
    newer_hooks=(
        ("interrupt --agent codex", ""),
        ("stop-gently --agent codex", "stop --agent codex"),
        ("ask --agent codex", "permission --agent codex"),
        ("after-tool --agent codex", "heartbeat --agent codex"),
    ),
    prompts_by="server",
    hook_hides_dialog=True,
    sandbox_rules="rules/sot-tui.rules",
    doors="answers and mail by its server, in any terminal; without a server, answers while you are away",
    closed_doors="answers by its server, and mail once it is idle, in any terminal",
    trial=("--sandbox", "read-only", "--ask-for-approval", "on-request"),
    after_install="Codex runs a hook that is new only after you trust it: type /hooks there.",
)


def own_socket(words: list[str] | tuple[str, ...]) -> str:
    """Return the socket that a command line names, as a server or as its client; the shared server names none."""
    return next((word.removeprefix(_UNIX) for word in words if word.startswith(f"{_UNIX}/")), "")
