"""Everything that sot-tui does in a repository, from creating an agent's worktree to landing its work.

`runner.py` runs git, and `gh.py` runs GitHub's command. The other files here create and remove worktrees, and read
their changes. `working_copy/`, `shell/` and `confinement/` run a project's own commands. `checks/`, `reviews/`,
`decisions/` and `untrusted/` judge work; `branches/`, `conflicts/`, `merges/` and `pulls/` land it; and `outcomes/`
records what became of it. The values that the fleet and the screens show of all this stand beside their subjects.
"""
