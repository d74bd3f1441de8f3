"""The output of `sot-tui --help` and `--help-all`: the commands, grouped by task."""

_EVERYDAY = {
    "Start agents": "setup spawn plan",
    "Follow and answer them": "list needs answer prompt",
    "Review and land their work": "show accept reject merge despawn",
}
"""The short help has to fit on a 24-line screen, together with the shell's next prompt."""
_OTHERS = {
    "More about your agents": "explain changes review find finished away web probe",
    "Messages": "send poll ask wait relay",
    "Worktrees": "worktree-new worktree-status worktree-sync worktree-clean",
    "Installation": "machine hooks service install completion man",
    "Phone notifications": "notify notifyd session-metadata",
    "Troubleshooting": "doctor info record screen self-audit lock-clear",
    "Run by agents and scripts": "join leave status context session-start hook prompt-channel",
}
_HEAD = """\
Run many coding agents, and see at a glance which one needs you.
Examples: sot-tui                                open the dashboard
          sot-tui spawn --task 'fix the tests'   start an agent on a task
          sot-tui plan tasks.md                  run a list of tasks
Usage:    sot-tui [--on HOST] [--readonly | --version | COMMAND [ARGS...]]
"""
_OPTIONS = """\
Options:
  --readonly        open the dashboard without changing anything
  --on HOST         open the dashboard, or run the command, for another machine
  -h, --help        show the everyday commands (all of them, in a pipe)
  --help-all        show all commands
  --version         show the version

sot-tui COMMAND --help explains a command.
To stop the background service, run: sotd stop
Messages and the list of agents are in ~/.sot-comm (SOT_COMM_HOME moves it).
"""


def format_short_help(summaries: dict[str, str]) -> str:
    footer = "sot-tui COMMAND --help explains a command. sot-tui --help-all lists them all.\n"
    return "\n".join((_HEAD, "".join(_format_command_groups(_EVERYDAY, summaries)), footer))


def format_full_help(summaries: dict[str, str]) -> str:
    return "\n".join((_HEAD, *_format_command_groups(_EVERYDAY | _OTHERS, summaries), _OPTIONS))


def _format_command_groups(groups: dict[str, str], summaries: dict[str, str]) -> list[str]:
    return [
        f"{heading}:\n" + "".join(f"  {name:<17} {summaries[name]}\n" for name in names.split())
        for heading, names in groups.items()
    ]
