"""Keys that tell the agents of several machines apart: `@atlas/KEY` on the machine atlas, plain `KEY` on this one."""

from __future__ import annotations


def qualify_key(machine: str, key: str) -> str:
    """Return the key by which the combined list knows one of a machine's own keys. This machine's name is empty."""
    return f"@{machine}/{key}" if machine and key else key


def split_key(key: str) -> tuple[str, str]:
    """Return the machine that a key of the combined list belongs to, and that machine's own key."""
    machine, slash, own_key = key.partition("/")
    return (machine[1:], own_key) if slash and machine[1:] and machine[0] == "@" else ("", key)
