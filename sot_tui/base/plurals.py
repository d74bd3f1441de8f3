"""Writes counts in English."""


def pluralize(count: int, singular: str, plural: str = "") -> str:
    """Return a count with its noun, such as "3 lines". Give `plural` if adding an "s" is wrong, as for "agent is"."""
    if count == 1:
        return f"1 {singular}"
    return f"{count:,} {plural}" if plural else f"{count:,} {singular}s"
