"""The command line: `sot-tui` and its subcommands."""

lazy from sot_tui.cli.dispatch import main

__all__ = ["main"]
