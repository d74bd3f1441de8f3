"""The question about a project and its answer, as they are sent between a dashboard and the engine."""

from msgspec.structs import asdict

from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line

_AND = " && "


class ProjectRecipe(Record):
    """How a project's worktrees are prepared, checked and taken down. Each field is the git setting `sot-tui.NAME`."""

    copy: str = ""
    setup: str = ""
    check: str = ""
    teardown: str = ""


class OptionalStep(Record):
    """A command that the user can add to the set-up or the check, such as one that CI runs on every push."""

    command: str
    setting: str
    """The field of `ProjectRecipe` that it belongs in: `setup` or `check`."""
    source: str
    scripts: tuple[str, ...] = ()
    """What each of its scripts runs."""

    def is_in(self, commands: str) -> bool:
        return f"{_AND}{self.command}{_AND}" in f"{_AND}{commands.strip()}{_AND}"

    def toggle_in(self, commands: str) -> str:
        """Return a chain of commands without this one if it is there, or else with it at the end."""
        if not self.is_in(commands):
            return _AND.join(filter(None, (commands.strip(), self.command)))
        chain = f"{_AND}{commands.strip()}{_AND}".replace(f"{_AND}{self.command}{_AND}", _AND, 1)
        return chain.removeprefix(_AND).removesuffix(_AND)


class ProjectQuestion(Record):
    """A project's settings, and the same with suggestions for those that are missing. All text is untrusted."""

    folder: str
    current: ProjectRecipe
    proposed: ProjectRecipe
    is_new: bool = False
    """There is something to suggest, and the user has neither accepted nor declined yet."""
    is_setup_approved: bool = True
    is_teardown_approved: bool = True
    is_check_approved: bool = True
    """A merge shows its check first, so only a check at a turn's end needs approval."""
    checks_turns: bool | None = None
    """Whether the check runs at each turn's end. None from an engine that cannot do that."""
    finds_untested: bool | None = None
    notes: tuple[str, ...] = ()
    """What to know before accepting: warnings, what the scripts run, and what the suggestion leaves out."""
    offers: tuple[OptionalStep, ...] = ()
    scripts: tuple[str, ...] = ()
    """The entries of `notes` that say what a script runs."""

    def prefer(self, own: ProjectQuestion | None) -> ProjectQuestion:
        """Return the question of a server's copy, suggesting each setting that the user's `own` project has."""
        if own is None:
            return self
        wanted = {key: value for key, value in asdict(own.current).items() if value}
        replaced = (
            f"Yours replaces `{sanitize_line(value, 500)}`, which is set there now."
            for key, value in asdict(self.current).items()
            if value and value != wanted.get(key, value)
        )
        scripts = tuple(dict.fromkeys((*own.scripts, *self.scripts)))
        notes = tuple(dict.fromkeys((*replaced, *own.scripts, *self.notes)))
        return self.replace(proposed=self.proposed.replace(**wanted), notes=notes, scripts=scripts)

    def list_notes_for_terminal(self) -> list[str]:
        """Return the notes, and name the offers, which only a dashboard can tick."""
        chains = (self.proposed.setup, self.proposed.check)
        unused = ", ".join(step.command for step in self.offers if not any(map(step.is_in, chains)))
        if not unused:
            return list(self.notes)
        return [*self.notes, f"Not included, but the dashboard offers to add: {sanitize_line(unused, 500)}"]
