"""Codex: it reports its state to its terminal, without words, and chooses the ids of its conversations itself."""

from sot_tui.agents.table import Entry, Table

TABLE = Table(
    key="codex",
    name="Codex",
    program="codex",
    # The server that plain sessions share would run this one's hooks and tools outside its row. Its commands
    # run in a login shell, whose profile may set PATH anew: then neither `sot-tui` nor `comm-poll.sh` would be found.
    start=("--no-daemon", "-c", "shell_environment_policy.set.PATH={path}"),
    resume=("resume", "{id}"),
    fork=("fork", "{id}"),
    folder="~/.codex",
    folder_variable="CODEX_HOME",
    conversation="sessions/*/*/*/rollout-*-{id}.jsonl",
    titles=(("blocked", r"^\[ [!.] \] Action Required"),),
    app="codex",
    headings=(("question", r"\AQuestion \d+/\d+"), ("trust", r"\A(?:Folder access|Hooks need review)")),
    package="@openai/codex",
    session_variable="CODEX_THREAD_ID",
    joins_as="cx",
    hooks_file="hooks.json",
    hooks=(
        Entry("UserPromptSubmit", "prompt --agent codex"),
        Entry("PermissionRequest", "permission --agent codex"),
        Entry("PostToolUse", "heartbeat --agent codex"),
        Entry("Stop", "stop --agent codex", timeout_s=30),
        Entry("Interrupt", "interrupt --agent codex", timeout_s=3),
    ),
    newer_hooks=(("interrupt --agent codex", ""),),
    after_install="Codex runs a hook that is new only after you trust it: type /hooks there.",
)
