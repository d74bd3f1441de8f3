"""Common wishes that have no key of their own, and how each is met. A search in the palette or the help finds them."""

from sot_tui.base.records import Record


class Recipe(Record):
    name: str
    first_step: str
    """The list's action to begin with."""
    text: str
    """What to do from there. `{name}` stands for the key of that action of the list."""
    search_words: str


RECIPES = (
    Recipe(
        "work in a worktree",
        "new_agent",
        "Start an agent in a new worktree, on a branch of its own.",
        "worktree, new worktree, new branch, checkout, isolate",
    ),
    Recipe(
        "leave a list of tasks",
        "new_agent",
        "Paste the list as the task, or type its file's name. You see the plan first.",
        "overnight, night, plan, todo, backlog, batch, unattended, queue tasks, schedule, queue",
    ),
    Recipe(
        "prompt several agents",
        "mark",
        "Mark each of them, and then press {reply}.",
        "prompt all, send to all, same prompt, synchronize panes, broadcast",
    ),
    Recipe(
        "let agents work together",
        "reply",
        'Say it in a prompt, such as "have Codex review this". They write to each other.',
        "agents talk, message another agent, tell another agent, collaborate, team, delegate, coordinate, forward",
    ),
    Recipe(
        "use an agent's own command",
        "reply",
        "Send it as a prompt, such as /model, /compact or /clear.",
        "model, change model, switch model, slash command, compact, clear context, skill, mcp",
    ),
    Recipe(
        "change the permission mode",
        "open",
        "Use the agent's own control in its terminal, such as /permissions. A plan has its own mode.",
        "auto approve, auto accept, always allow, allowlist, permissions, yolo, bypass, stop asking, plan mode",
    ),
    Recipe(
        "take back a turn",
        "open",
        "Use the agent's own command, such as /rewind. {end} can discard a whole worktree.",
        "undo turn, undo changes, rewind, checkpoint, roll back, rollback, revert, undo, reset",
    ),
    Recipe(
        "use git by hand",
        "shell",
        "Open a shell in its folder, for instance to restore a file, or to commit in a worktree without merging.",
        "git, lazygit, discard file, revert file, restore file, stash, amend, cherry pick, commit only, git log",
    ),
    Recipe(
        "run a dev server",
        "shell",
        "Start it in a shell. In a worktree, $SOT_PORT is a port of its own.",
        "dev server, port, npm run dev, preview",
    ),
    Recipe(
        "see usage and limits",
        "details",
        "Show its model, its context and how much of your plan is used.",
        "usage, tokens, context window, rate limit, quota, budget",
    ),
    Recipe(
        "see conflicts",
        "details",
        "Show where its work conflicts with its base branch or with other tasks.",
        "conflicts, merge conflicts, overlap, same files, collisions",
    ),
)
