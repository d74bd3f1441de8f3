"""The one rule by which an agent or a planned task gets its environment back, without a secret on disk.

We store the names of its variables, and a short checksum of each value. A new shell in the project supplies what the
user's start-up files set. Any other value is taken from a running process, and only if it has that checksum.
"""

import os
from collections.abc import Mapping, Sequence
from hashlib import sha256

from sot_tui.agents import catalog
from sot_tui.base.records import Record
from sot_tui.engine.terminals.environment import agent_environment, agent_shell
from sot_tui.fleet.planned.task_file import KeptEnvironment
from sot_tui.git import project_environment
from sot_tui.git.shell.running import COMMANDS_VARIABLE, EXPORTS_VARIABLE, NEW_VARIABLE, SHELL_VARIABLE
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.git.shell.variables import ShellVariables

ADDED_VARIABLE = "_SOT_ADDED"
"""In a terminal, the names of the variables that its start has set. The next start sets them again."""
_STORED_VARIABLES = (
    "PATH",
    "VIRTUAL_ENV",
    "CONDA_PREFIX",
    EXPORTS_VARIABLE,
    *(definition.folder_variable for definition in catalog.BUILT_IN.values() if definition.folder_variable),
)
"""The few variables whose values are stored. They choose programs and accounts, and none holds a secret."""
_CHECKSUM_DIGITS = 4
"""Enough to tell two values apart, and too few to identify even a weak password."""


class EnvironmentRecord(Record):
    environment: KeptEnvironment = KeptEnvironment()
    variables: tuple[tuple[str, str], ...] = ()
    """The values of `_STORED_VARIABLES`. An empty one was not set."""

    @property
    def is_known(self) -> bool:
        """False if not even the names of the agent's variables are stored."""
        return bool(self.environment.names or self.environment.salt)


class RestoredEnvironment(Record):
    environ: dict[str, str]
    missing: tuple[str, ...] = ()
    """The variables whose earlier value was not found."""
    replaced: tuple[str, ...] = ()
    """The variables that have the caller's value, which is not known to be the earlier one."""
    failure: str = ""
    """Why the environment could not be rebuilt at all."""

    def describe_obstacle(self, event: str = "started") -> str:
        """Say why only the user may start an agent with this environment, or return "" if it is complete."""
        if self.failure:
            return self.failure
        parts = []
        if self.missing:
            # This stays on the agent's line, so it must also be true in a later dashboard whose shell has the values.
            parts.append(f"it was {event} with {join_names_with_limit(self.missing, 4)}, which sot-tui does not store")
        if self.replaced:
            names = join_names_with_limit(self.replaced, 4)
            parts.append(f"it would get your shell's {names}, which it may not have had")
        return "; ".join(parts)


def record_environment(home: CommHome, environ: Mapping[str, str], folder: str) -> EnvironmentRecord:
    """Describe what the user's shell has given an agent in `folder`. It runs that shell, so it blocks."""
    shell = environ[SHELL_VARIABLE] if COMMANDS_VARIABLE in environ else ""
    variables = tuple((name, environ.get(name, "")) for name in _STORED_VARIABLES)
    usual = read_new_shell(home, EnvironmentRecord(KeptEnvironment(shell=shell), variables), folder, environ).environ
    # The environment may come from one of our terminals, whose additions are not the user's.
    added = set(environ.get(ADDED_VARIABLE, "").split())
    values = {name: environ[name] for name in environ.keys() - added} | {n: usual[n] for n in added & usual.keys()}
    names = sorted(filter(agent_environment.is_user_variable, values))
    by_hand = tuple(name for name in names if not _is_usual_value(values[name], usual.get(name)))
    salt = os.urandom(8).hex()
    kept = KeptEnvironment(
        shell=shell,
        names=tuple(names),
        set_by_hand=by_hand,
        optional=tuple(name for name in by_hand if _is_from_desktop(environ, name)),
        unset=tuple(sorted(filter(agent_environment.is_user_variable, usual.keys() - values.keys()))),
        salt=salt,
        checksums=tuple((name, _compute_checksum(salt, values[name])) for name in names),
    )
    return EnvironmentRecord(kept, variables)


def restore_environment(
    home: CommHome,
    record: EnvironmentRecord,
    folder: str,
    caller: Mapping[str, str],
    *,
    others: Sequence[Mapping[str, str]] = (),
    last: Mapping[str, str] | None = None,
    by_user: bool = False,
) -> RestoredEnvironment:
    """Rebuild a recorded environment. It runs the user's shell, so it blocks.

    Values are looked for in `caller` and `others`. `last` is the agent's own environment, if that is still known.
    If the user asks for the start, the agent also gets what they have added to their start-up files since.
    """
    if not record.is_known:
        return _restore_without_record(home, record, folder, caller)
    kept = record.environment
    shell = read_new_shell(home, record, folder, caller)
    usual = shell.environ
    environ = {name: value for name, value in usual.items() if _is_wanted(kept, usual, name, by_user=by_user)}
    own = project_environment.strip_other_project_variables(caller, folder)
    offered = {name: value for name, value in own.items() if value != usual.get(name)}
    # A value that the user exports inside the project may be meant for it, as when they renew a token.
    is_in_project = project_environment.is_same_project(caller.get("PWD", ""), folder)
    missing = set()
    replaced = set()
    for name in kept.names:
        if name in usual and name not in kept.set_by_hand:
            continue
        earlier = _find_value(kept, name, (caller, *others, usual))
        if earlier is None and last:
            earlier = last.get(name)
        is_renewed = is_in_project and name in offered and offered[name] != earlier
        if earlier is None and name in offered and _may_differ(record, name, caller):
            environ[name] = offered[name]
        elif is_renewed and (by_user or earlier is None) and name not in kept.optional:
            environ[name] = offered[name]
            replaced.add(name)
        elif earlier is not None:
            environ[name] = earlier
        elif name not in kept.optional:
            missing.add(name)
    doubted = usual.keys() & (missing | replaced)
    # A start-up file may give each shell a value of its own, which only looks as if it were set by hand.
    second = read_new_shell(home, record, folder, caller).environ if doubted else {}
    varying = {name for name in doubted if second.get(name, usual[name]) != usual[name]}
    return RestoredEnvironment(
        environ | {name: usual[name] for name in varying},
        missing=tuple(sorted(missing - varying)),
        replaced=tuple(sorted(replaced - varying)),
        failure=describe_shell_failure(kept, shell),
    )


def describe_shell_failure(kept: KeptEnvironment, shell: ShellVariables) -> str:
    """Say why a shell that answered at first does not now, so that an alias or direnv would be lost."""
    if not kept.shell or COMMANDS_VARIABLE in shell.environ:
        return ""
    return shell.notes[0] if shell.notes else "your shell cannot be asked"


def read_new_shell(
    home: CommHome, record: EnvironmentRecord, folder: str, session: Mapping[str, str]
) -> ShellVariables:
    """Return what a new shell has in `folder`, if it inherits only the stored values and the login of `session`."""
    own = project_environment.strip_other_project_variables(session, folder)
    stored = dict(record.variables)
    # Shell hooks keep their state in such variables, and would take their work for done.
    state_prefixes = ("_", "DIRENV_DIR", "DIRENV_FILE", "DIRENV_DIFF", "DIRENV_WATCHES")
    own = {
        name: value
        for name, value in own.items()
        if not (agent_environment.is_user_variable(name) or name.startswith(state_prefixes) or name in stored)
    }
    own |= {name: value for name, value in stored.items() if value}
    own |= {"PWD": folder, SHELL_VARIABLE: record.environment.shell, NEW_VARIABLE: "1"}
    return agent_shell.read_agent_shell(home, own, folder, catalog.SHELL.key).variables


def _restore_without_record(
    home: CommHome, record: EnvironmentRecord, folder: str, caller: Mapping[str, str]
) -> RestoredEnvironment:
    """Use the caller's environment. Nothing shows that the agent had what the user has exported in that shell."""
    stored = dict(record.variables)
    environ = project_environment.strip_other_project_variables(caller, folder) | stored
    environ = {name: value for name, value in environ.items() if value or name not in stored}
    exports = environ.keys() & caller.get(EXPORTS_VARIABLE, "").split()
    if not exports:
        return RestoredEnvironment(environ)
    shell = KeptEnvironment(shell=caller.get(SHELL_VARIABLE, ""))
    usual = read_new_shell(home, record.replace(environment=shell), folder, caller).environ
    doubted = (name for name in exports if agent_environment.may_choose_account(name))
    return RestoredEnvironment(environ, replaced=tuple(sorted(n for n in doubted if environ[n] != usual.get(n))))


def _is_wanted(kept: KeptEnvironment, usual: Mapping[str, str], name: str, *, by_user: bool) -> bool:
    """Return whether an agent gets a new shell's variable. One that it did not have could choose another provider."""
    if name in kept.names or not agent_environment.is_user_variable(name):
        return True
    if name in kept.unset:
        return False
    is_new = by_user and bool(kept.salt)  # without a salt, the record does not tell what was unset
    return is_new or project_environment.is_set_by(usual, name)


def _is_from_desktop(environ: Mapping[str, str], name: str) -> bool:
    """Return whether the user's shell has inherited a variable, with no other shell above it that could export it."""
    if environ.get("SHLVL") != "1" or EXPORTS_VARIABLE not in environ:
        return False
    return name not in environ[EXPORTS_VARIABLE].split() and not agent_environment.may_choose_account(name)


def _may_differ(record: EnvironmentRecord, name: str, caller: Mapping[str, str]) -> bool:
    """Return whether any value of a variable will do, since no shell is known to have exported it."""
    if not record.environment.salt:  # there are no checksums to compare with
        return True
    exports = f"{dict(record.variables).get(EXPORTS_VARIABLE, '')} {caller.get(EXPORTS_VARIABLE, '')}".split()
    return name not in exports and not agent_environment.may_choose_account(name)


def _find_value(kept: KeptEnvironment, name: str, environments: Sequence[Mapping[str, str]]) -> str | None:
    checksum = dict(kept.checksums).get(name)
    values = (environ[name] for environ in environments if name in environ)
    return next((value for value in values if _compute_checksum(kept.salt, value) == checksum), None)


def _is_usual_value(value: str, usual: str | None) -> bool:
    return usual is not None and _drop_repeats(value) == _drop_repeats(usual)


def _compute_checksum(salt: str, value: str) -> str:
    return sha256(os.fsencode(salt + _drop_repeats(value))).hexdigest()[:_CHECKSUM_DIGITS]


def _drop_repeats(value: str) -> str:
    """A start-up file adds to a list such as MANPATH once more in each nested shell."""
    return ":".join(dict.fromkeys(filter(None, value.split(":"))))
