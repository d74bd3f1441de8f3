"""Writes counts in English."""


def pluralize(count: int, noun: str) -> str:
    """Return a count with its noun in the singular or the plural, such as "3 lines"."""
    return f"{count:,} {noun}" if count == 1 else f"{count:,} {noun}s"
