"""Commands about the check of an agent's work. `Fleet.checks` has the results."""

from sot_tui.client.command import READS, Command, CommandOutcome, ResultWithErrorField


class CheckOutput(ResultWithErrorField):
    """The command, message and last output lines of an agent's check. All of this text is untrusted."""

    command: str = ""
    message: str = ""
    lines: tuple[str, ...] = ()
    fix_prompt: str = ""
    """A prompt that asks the agent to fix the failure. Empty if the agent is not to blame."""
    error: str = ""


class ReadCheckOutput(Command[CheckOutput], name="read_check", access=READS):
    """Return the end of the output of an agent's running or finished check."""

    agent: str


class RunCheck(Command[CommandOutcome], name="run_check"):
    """Check an agent's work now, and after each of its later turns."""

    agent: str
    find_untested: bool = False
    """Whether to also search the agent's passed work for untested changes, from now on."""


class StopTries(Command[CommandOutcome], name="stop_tries"):
    """Send no more failed checks back to an agent."""

    agent: str
