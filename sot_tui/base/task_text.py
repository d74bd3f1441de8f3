"""Turns a task, as people type it, into a worktree's name or a commit's subject. No I/O."""

import re
from collections.abc import Collection, Iterator
from itertools import count
lazy import unicodedata

from sot_tui.base.text import sanitize_line

ATTACHMENT_TAG = re.compile(r"\[(Image|File) (\w[\w.-]{0,47}) ([0-9a-f]{12})\]")
"""How a text names an attached file: kind, name and digest."""
CONTEXT_START = "\n\n---\nThis task is from "
"""In the prompt of a task from a list, this separates the task's own text from the list's context."""
TRIAL_START = "This is only a trial of whether you can run the project's check."
"""Begins the prompt of a trial, which is no task of the user's."""
BRANCH_UPKEEP_PROMPT = re.compile(
    r"Your branch \S+ (?:conflicts with|builds on work that has|adds conflict markers|points at submodule commits) "
    r"|Your branch \S+ has (?:files that must stay on this machine:|a commit that my git hook refuses,)"
    r"|Your branch is to land after "
    r"|Your work (?:is on a detached head,|cannot be merged while) "
    r"|Earlier commits of your branch \S+ were merged into "
    r"|Please commit your work on \S+, so that "
)
"""Matches the start of the prompts in `git/merges/prompts.py` that ask for no new work."""
BRIEFING_START = "\n\n---\nFrom sot-tui, which runs this task:\n"
"""This comes before the briefing, for an agent that gets that with its first prompt."""

_SUBJECT_CHARS = 72
_LONG_SUBJECT_CHARS = 120
_AFTERTHOUGHT = re.compile(r"[:;] | [-–—] | \(|,? (?:so that|because|instead of) |, (?:so|which|e\.g\.|for example) ")
"""Where a task's main clause ends, such as before "because" in `Fix the login because it hangs`."""
_SENTENCE_END = re.compile(r"\n|(?<!\be\.g)(?<!\bi\.e)[.?!](?:\s|$)")
_SUBJECT_SOURCE_CHARS = 1000
"""How much of a text is searched for its subject."""
_QUOTATION = re.compile(
    r"(`+)(?P<code>[^`].*?)\1"
    r'|(?<!\w)"(?P<double>[^"]*)"'
    r"|(?<!\w)['‘](?P<single>\S.*?)['’](?!\w)"
    r"|[“„](?P<curly>.*?)[”“]"
    r"|«(?P<angled>.*?)»"
    r"|\((?P<aside>[^()]*)\)",
    re.DOTALL,
)
"""Text in backticks, quotes or parentheses. An apostrophe, as in `user's`, and an inch mark open no quotation."""
_OPENING_QUOTE = re.compile(r'[`“„«]|(?<!\w)"')
_MASK = "_"
_DONE_OPENING = re.compile(r"(?i)^(?:all |task )?(?:done|finished|completed?)(?:[.!:,;]| [-–—]|$)\s*")
_NUMBERED_STEM_CHARS = 36
"""Leaves room for a number within the 40 characters of a worktree's name."""
_POLITE_OPENING = re.compile(
    r"(?i)^(?:(?:hi|hey|hello|ok|okay|now|please|pls|kindly|just|(?:can|could|would|will) (?:you|we)|let['’]?s|help me"
    r"|go ahead and|(?:i|we)(?: want| need| would like|['’]d like)(?: you)? to|(?:we|you) should|try to)[\s,!:]+)+"
)
"""The words before the task itself, such as "Hi, could you please" in `Hi, could you please fix it`."""
_FILLER = re.compile(
    r"a|an|the|this|that|these|those|my|our|your|its|it|i|me|we|us|you|to|of|in|on|at|for|from|with|by|into|as|and|or"
    r"|so|is|are|be|was|do|does|there|some|all|any|also|just|please|should|can|could|would|sure|s|t"
)
"""A word that says nothing about a task, such as `the` or `please`."""


def _strip_opening(text: str) -> str:
    text = ATTACHMENT_TAG.sub("", text)
    return _POLITE_OPENING.sub("", re.sub(r"^(?:[#>*-]+\s+)+", "", text.strip()))


def make_worktree_name(text: str) -> str:
    """Return up to three telling words of a text, such as `raise-tax-21`. Empty if it has none in Latin letters."""
    decomposed = unicodedata.normalize("NFKD", _strip_opening(text[:300]).casefold())
    words = re.findall(r"[a-z0-9]+", "".join(char for char in decomposed if not unicodedata.combining(char)))
    telling = [word for word in words if not _FILLER.fullmatch(word)] or words
    return "-".join(word[:12] for word in telling[:3])


def make_unique(stem: str, taken: Collection[str]) -> str:
    """Return `stem`, with a number if it is taken, as in `fix-the-tests-2`."""
    numbered = (f"{stem[:_NUMBERED_STEM_CHARS].rstrip('-')}-{number}" for number in count(2))
    return next(name for name in numbered if name not in taken) if stem in taken else stem


def make_commit_subject(*texts: str) -> str:
    """Return a commit's subject from a task's titles and text, the best first, or "" if none will do.

    It ends only where a sentence or a clause does, and never inside a quotation.
    """
    starts = [_strip_opening(text[:_SUBJECT_SOURCE_CHARS]) for text in texts]
    # A title has lost the backticks that the task's text has, so what one text quotes counts as quoted in all.
    quotations = {match[match.lastindex or 0] for text in starts for match in _find_quotations(text)}
    candidates = (_make_subject(text, quotations) for text in starts)
    subjects = [subject for subject in candidates if subject and not _is_cut_short(subject)]
    for limit in (_SUBJECT_CHARS, _LONG_SUBJECT_CHARS):
        for subject in subjects:
            if len(subject) <= limit:
                return subject
    return ""


def make_subject_from_report(report: str) -> str:
    """Return a commit's subject from the text of a report line, or "" if that only says "Done" or tells a story."""
    subject = make_commit_subject(_DONE_OPENING.sub("", report))
    is_one_word = subject.isascii() and " " not in subject  # some languages have no spaces
    is_in_first_person = subject.startswith(("I ", "I'", "I’"))
    return "" if is_one_word or is_in_first_person else subject


def _find_quotations(text: str) -> Iterator[re.Match[str]]:
    """Yield those of the first paragraph. A quote that is still open at its end is no quotation."""
    return _QUOTATION.finditer(text.partition("\n\n")[0])


def _mask_quotations(text: str, quoted_elsewhere: Collection[str] = ()) -> str:
    """Return a text of the same length, in which nothing that is quoted looks like punctuation."""
    masked = text
    for match in _find_quotations(text):
        start, end = match.span(match.lastindex or 0)
        masked = masked[:start] + _MASK * (end - start) + masked[end:]
    for quoted in sorted(quoted_elsewhere, key=len, reverse=True):
        if any(map(str.isalnum, quoted)):  # a quoted full stop must not hide all the others
            masked = masked.replace(quoted, _MASK * len(quoted))
    return masked


def _is_cut_short(subject: str) -> bool:
    """Return whether a subject is from a text that was cut already, as the first line of a longer quotation is."""
    return subject.endswith("…") or bool(_OPENING_QUOTE.search(_QUOTATION.sub("", subject)))


def _make_subject(text: str, quotations: Collection[str]) -> str:
    """Return the first sentence, without its afterthought if it is long. Empty for a slash command."""
    end = _SENTENCE_END.search(_mask_quotations(text, quotations))
    sentence = text[: end.start()] if end else text
    subject = sanitize_line(re.sub(r"(?i),? (?:please|thanks)$|:$", "", " ".join(sentence.split())))
    if subject.startswith("/"):
        return ""
    afterthought = _AFTERTHOUGHT.search(_mask_quotations(subject, quotations), 20)
    if afterthought and len(subject) > _SUBJECT_CHARS:
        subject = subject[: afterthought.start()]
    first_word = subject.partition(" ")[0]
    # Only a plain word gets a capital: a name such as `parse_args` or `iOS` keeps its spelling.
    return subject[0].upper() + subject[1:] if first_word.isalpha() and first_word.islower() else subject
