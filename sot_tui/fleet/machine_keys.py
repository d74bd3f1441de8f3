"""Keys that tell the agents of several machines apart: `@atlas/KEY` on the machine atlas, plain `KEY` on this one."""

import re


def prefix_key_with_machine(machine: str, key: str) -> str:
    """Prefix an agent's key with its machine, as in `@atlas/KEY`. An empty `machine` means this one: no prefix."""
    return f"@{machine}/{key}" if machine and key else key


def split_machine_and_key(key: str) -> tuple[str, str]:
    """Split `@atlas/KEY` into the machine and the agent's key. The machine is "" for a key without a prefix."""
    machine, slash, own_key = key.partition("/")
    if slash and machine.startswith("@") and machine != "@":
        return machine.removeprefix("@"), own_key
    return "", key


def name_machine(text: str, machine: str) -> str:
    """Reword an engine's sentence for a reader on another machine, to whom "this machine" means their own."""
    if not machine:
        return text
    program = r"\bsot-tui(?= (?:service|despawn|doctor|setup|show|reject|merge)\b)"
    # With a function as the replacement, `re.sub` reads no escapes in the machine's name.
    text = re.sub(program, lambda _: f"sot-tui --on {machine}", text)
    return re.sub(r"\b[Tt]his machine\b", lambda _: machine, text)
