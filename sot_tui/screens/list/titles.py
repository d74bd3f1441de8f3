"""Decides what each line of the list is called. No I/O.

With several projects, every line names its own. A task that builds on another is listed below it.
"""

import os
import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from itertools import accumulate, groupby, pairwise

from sot_tui.base.records import Record
from sot_tui.fleet.labels import Project, shorten_kind
from sot_tui.fleet.overview import AgentListEntry, AgentListSection, SortKey
from sot_tui.screens import show

_MAX_DEPTH = 3
_MAX_VENDOR_CELLS = 10
_MAX_WORD_LENGTH = 12
"""A longer word counts as several, so that a difference at its end can be shown."""


class LineTitle(Record):
    """The name of one line of the agent list, in the pieces that are shortened separately. All text is sanitised."""

    parts: tuple[str, ...]
    """The title, split before each word at which it differs from another title with the same beginning."""
    prefix: str = ""
    """The sign that this task builds on a line above."""
    suffix: str = ""
    """The pin, and what distinguishes this line from another with the same title."""
    project: str = ""
    """Empty if the list has only one project."""
    vendor: str = ""
    """Which agent it is, such as `Codex`. Empty if all are of one kind, or if the title says it."""

    @property
    def width(self) -> int:
        """The cells that it needs, without its project."""
        return show.cell_width(self.prefix + "".join(self.parts) + self.suffix)

    def fit_title(self, cells: int) -> str:
        """Cut the title at its end. If that would hide what tells it from another, words that they share go first."""
        *shared, own = self.parts
        if shared and show.cell_width("".join(self.parts)) > cells:
            telling_cells = show.cell_width(_split_words(own)[0].rstrip() + show.ELLIPSIS)
            if show.cell_width("".join(shared)) + telling_cells > cells:
                own_cells = min(show.cell_width(own), max(telling_cells, cells // 2))
                shared = [_shorten_shared_parts(shared, cells - own_cells)]
        return show.fit_to_width("".join(shared) + own, cells).rstrip()


def shorten_titles(titles: Mapping[str, str], cells: int) -> dict[str, str]:
    """Return each title sanitised and at most `cells` wide. It is cut at the end, unless that makes two alike."""
    texts = {key: show.sanitize(title) for key, title in titles.items()}
    parts = _split_where_they_differ(frozenset(texts.values()))
    return {key: LineTitle(parts[text]).fit_title(cells) for key, text in texts.items()}


def shorten_projects(titles: Iterable[LineTitle], cells: int) -> dict[str, str]:
    """Return a name of at most `cells` cells for each project of these lines, by its full name.

    A name is cut at its end. Names that would then be alike lose their middles instead.
    """
    alike = defaultdict(list)
    for name in {title.project for title in titles}:
        alike[show.fit_to_width(name, cells).rstrip()].append(name)
    short_names = {}
    for cut, names in alike.items():
        shared = _count_shared_characters(names)
        for name in names:
            short_names[name] = _shorten_around(name, shared, cells) if len(names) > 1 else cut
    return short_names


def _count_shared_characters(names: Sequence[str]) -> int:
    """Return the length of the beginning that all these names have."""
    characters_by_place = enumerate(zip(*names, strict=False))
    differing = (at for at, characters in characters_by_place if len(set(characters)) > 1)
    return next(differing, min(map(len, names)))


def _shorten_around(name: str, telling_at: int, cells: int) -> str:
    """Cut a name in its middle, so that the character at `telling_at` is shown."""
    start = show.fit_to_width(name, cells // 2).rstrip()
    room = cells - show.cell_width(start)
    end = name[min(telling_at, max(0, len(name) - room)) :]
    return start + show.fit_to_width(end, room).rstrip()


def _shorten_shared_parts(parts: Sequence[str], cells: int) -> str:
    """Drop words from the ends of the parts, longest part first. A part's first word tells it from other titles."""
    kept = list(parts)
    for at in sorted(range(len(kept)), key=lambda at: -len(kept[at])):
        words = _split_words(kept[at])
        while len(words) > 1 and show.cell_width("".join(kept)) > cells:
            words.pop()
            kept[at] = "".join(words).rstrip() + show.ELLIPSIS
    if len(kept) > 1 and show.cell_width("".join(kept)) > cells:
        kept[0] = show.ELLIPSIS  # all the similar titles begin with it
    text = "".join(kept)
    return text if show.cell_width(text) <= cells else show.fit_to_width(text, max(1, cells)).rstrip()


def put_followers_below(
    order: Sequence[str], lines: Mapping[str, AgentListEntry], places: Mapping[str, SortKey]
) -> list[str]:
    """Move each started task below the one that it builds on, if both are equally urgent."""
    urgency = {key: (places[key].section, places[key].rank) for key in order}
    owners = {(lines[key].machine, lines[key].folder, urgency[key]): key for key in reversed(order)}
    followers = defaultdict(list)
    for key in order:
        line = lines[key]
        is_movable = line.follows and places[key].section is not AgentListSection.PLANNED
        owner = owners.get((line.machine, line.follows, urgency[key]), "") if is_movable else ""
        followers[owner].append(key)
    # Walk the tree depth first. Its roots, the lines that follow no other, are listed under "".
    arranged = []
    pending = followers[""][::-1]
    while pending:
        arranged.append(pending.pop())
        pending += reversed(followers[arranged[-1]])
    return list(dict.fromkeys((*arranged, *order)))  # branches that are based on each other are not lost


def name_projects(lines: Iterable[AgentListEntry]) -> dict[Project, str]:
    """Return what tells each project from the others, such as `api@atlas`. Empty if there is only one."""
    projects = {line.project for line in lines if not line.agent.is_user}
    if len(projects) < 2:
        return {}
    has_machines = len({project.machine for project in projects}) > 1
    spellings = {
        project: (project.name, os.path.join(os.path.basename(os.path.dirname(project.folder)), project.name))
        for project in projects
    }
    uses = Counter((project.machine, name) for project, names in spellings.items() for name in set(names))
    names = {}
    for project in projects:
        # Take the shortest spelling that no other project on that machine has.
        name = next((name for name in spellings[project] if uses[project.machine, name] == 1), project.folder)
        machine = f"@{project.machine}" if has_machines and project.machine else ""
        names[project] = show.sanitize((name or project.name) + machine)
    return names


def name_vendors(lines: Iterable[AgentListEntry]) -> dict[str, str]:
    """Return a name of equal width for each kind of agent, such as `Claude`. Empty if there is only one."""
    kinds = {line.label.agent: line.label.kind for line in lines if line.label.agent}
    if len(kinds) < 2:
        return {}
    names = shorten_titles({key: shorten_kind(kind) for key, kind in kinds.items()}, _MAX_VENDOR_CELLS)
    widest = max(map(show.cell_width, names.values()))
    return {key: show.fit_to_width(name, widest) for key, name in names.items()}


def build_titles(
    lines: Sequence[tuple[AgentListSection, AgentListEntry]],
    projects: Mapping[Project, str],
    vendors: Mapping[str, str] | None = None,
) -> dict[str, LineTitle]:
    """Return the titles of these lines, which are in list order, by identity."""
    texts = {line.identity: show.sanitize(line.title) for _, line in lines}
    parts = _split_where_they_differ(frozenset(texts.values()))
    titles = {}
    alike = defaultdict(list)
    for _, line in lines:
        alike[line.project, texts[line.identity]].append(line)
    suffixes: dict[str, str] = {}
    for twins in alike.values():
        if len(twins) > 1:
            suffixes |= _tell_apart(twins)
    # A run is a stretch of lines in one section and one project.
    for (_, project), members in groupby(
        lines, lambda item: (item[0], None if item[1].agent.is_user else item[1].project)
    ):
        name = projects.get(project, "") if project else ""
        # The folders of the tasks that the current line builds on, outermost first. Their number is its indent.
        ancestors: list[str] = []
        for _, line in members:
            while ancestors and not (line.follows and ancestors[-1] == line.follows):
                ancestors.pop()
            prefix = f"{'└':>{min(len(ancestors), _MAX_DEPTH)}} " if ancestors else ""
            suffix = suffixes.get(line.identity, "")
            if line.mark.pinned:
                suffix += " *"
            repeats_project = bool(name) and line.title == line.project.name
            own_parts = ("",) if repeats_project else parts[texts[line.identity]]
            names_vendor = line.title == line.label.kind or f"({line.label.kind})" in suffix
            vendor = vendors.get(line.label.agent, "") if vendors and not names_vendor else ""
            titles[line.identity] = LineTitle(own_parts, prefix, suffix, name, vendor)
            ancestors.append(line.folder)
    return titles


def _tell_apart(twins: Sequence[AgentListEntry]) -> dict[str, str]:
    """Return a suffix for each of the lines that have one title: their vendors, else places, else names."""
    if all(line.is_side_shell for line in twins):  # their names differ only by ids
        oldest_first = sorted(twins, key=lambda line: (line.agent.row.run_stamp if line.agent.row else 0, line.name))
        return {line.identity: f" ({number})" for number, line in enumerate(oldest_first[1:], 2)}
    for texts in zip(*((line.label.kind, line.label.place, line.short_name) for line in twins), strict=True):
        if len(set(texts)) == len(twins):
            break
    return {line.identity: f" ({show.sanitize(text)})" for line, text in zip(twins, texts, strict=True) if text}


def _split_words(text: str) -> list[str]:
    """Return each word with the gap after it.

    A part of a path or of an identifier is a word, as is a character of a gapless script.
    """
    gapless = r"\u2e80" if text.isascii() else r"\u2e80-\ud7af"  # the range takes 10 ms to compile
    return re.findall(rf"[{gapless}]|[^\s/_{gapless}-]{{1,{_MAX_WORD_LENGTH}}}[\s/_-]*|[\s/_-]+", text)


@lru_cache(4)  # lines change their order far more often than their titles
def _split_where_they_differ(titles: frozenset[str]) -> dict[str, tuple[str, ...]]:
    """Split each title before every word at which it parts from another title with the same beginning."""
    starts = {}
    # For each beginning of a title, the words with which the titles go on from there.
    continuations = defaultdict(set)
    for title in titles:
        words = _split_words(title)
        starts[title] = [0, *accumulate(map(len, words[:-1]))]
        for at, word in zip(starts[title], words, strict=False):
            continuations[title[:at]].add(word.rstrip())
        continuations[f"{title} "].add("")  # a longer title parts from this one where this one ends
    parts = {}
    for title in titles:
        cuts = [at for at in starts[title][1:] if len(continuations[title[:at]]) > 1]
        parts[title] = tuple(title[start:end] for start, end in pairwise((0, *cuts, len(title))))
    return parts
