"""The words and signs by which people mark what a part of their plan is. They are English, with a few exceptions."""

from __future__ import annotations

import re
from functools import lru_cache


def _compile(pattern: str) -> re.Pattern[str]:
    return re.compile(pattern, re.IGNORECASE)


DONE, STRUCK, OPTIONAL, POSTPONED, CHECKPOINT = "done", "struck out", "optional", "postponed", "a checkpoint"
"""Why something is left out."""

_DONE = r"done|completed?|finished|shipped|fixed|resolved|implemented|已完成"
_LATER = r"later|future|someday|deferred|postponed|on hold|blocked|out of scope|not (?:now|yet)|post-(?:mvp|launch|v\d)"
_END = r"\s*(?:$|[-–—:(/&,]|and\b|\d)"


def _match_remark(words: str) -> str:
    """Match `(words …)` anywhere, `words:` at the start, and `- words` at the end, unless it ends a longer sentence."""
    at_end = rf"(?: [-–—]|^[^:]*:) \W*(?:{words})\W*$|: \W*(?:{words})[^\w.]*$"
    return rf"[(\[](?:{words})(?:[)\],:;!]| [-–—\d])|^\W*(?:{words})\W?(?::| [-–—] )|{at_end}"


REMARKS = {
    STRUCK: _compile(r"^\W*(?:\w{1,4}[.)] )?~~.+~~|" + _match_remark(r"cancell?ed|dropped|won'?t (?:do|fix)|skipped")),
    DONE: _compile(_match_remark(_DONE) + r"|^\W*[✅✔✓]|[✅✔✓]\W*(?:$|done|\()|(?-i:^\W*DONE\b|\W COMPLETED?\W*$)"),
    OPTIONAL: _compile(
        _match_remark(r"optional|nice to have|stretch(?: goal)?|可选") + r"|^[\W\d]*optional(?: \S+){1,2}$"
    ),
    POSTPONED: _compile(_match_remark(_LATER)),
}
"""What a remark in an item's or a heading's own line says."""
DONE_STATUS = _compile(rf"^\W*status\W+(?:{_DONE})\b")
GATE = _compile(r"(?:final )?checkpoint\s*(?:$|[-–—:\d])")
SECTIONS = {
    DONE: _compile(
        rf"(?:(?:recently|already|what'?s) )?(?:{_DONE}|archived?|closed|change ?log|history)"
        rf"(?: (?:tasks|items|work|features|so far|this \w+|recently))?{_END}"
    ),
    POSTPONED: _compile(
        rf"(?:for |maybe |possible |potential |more |other )?(?:{_LATER}|non-goals|icebox|parking lot|maybe"
        r"|ideas|wish ?list|won'?t|not (?:doing|planned|in scope)|long[- ]term)\b"
    ),
    OPTIONAL: _compile(r"(?:optional|nice[- ]to[- ]haves?|stretch)\b"),
}
"""What the start of a heading says about everything below it."""

RULES = _compile(
    r"(?:[\w-]+ )?(?:(?<!release )notes?|(?<!lint )rules|conventions|guidelines|constraints|principles|instructions"
    rf"|legend|criteria|assumptions)(?:{_END}| (?:for|by)\b)|definition of done|done when|acceptance{_END}"
    r"|success metrics|notes\b|how to\b|checkpoint"
)
"""A heading whose items are never tasks."""
BACKGROUND = _compile(
    r"(?:[\w-]+ ){0,2}(?:context|overview|background|summary|goals?|objectives?|purpose|scope|dependencies|references?"
    r"|resources|links|architecture|stack|risks?|decisions|questions|requirements|prerequisites|strategy|approach"
    rf"|format|files|structure|state|status|timeline|contents|verification|problem|examples?){_END}|files to\b"
)
"""A heading whose plain items are tasks only if they read like tasks."""

PHASE = _compile(
    r"(?:phase|stage|milestone|sprint|wave|part|week|day|fase|etapa|阶段)\s*(?:\d|[A-Z]\b|[IVX]+\b)|M\d+\b|第.{1,3}阶段"
)
TASK_HEADING = _compile(r"(?:task|step|story|ticket|issue|任务)[ #-]*[A-Z]?\d|(?-i:[A-Z]{1,5}-\d+|T\d+)\b|#\d+")
NUMBER = re.compile(r"(?:(?P<id>\d+(?:\.\d+)+|T\d+\w?)[.:)]?|(?P<whole>\d+)[.)])(?:\s+[-–—])?\s+")
TAGS = re.compile(r"^(?:\[(?:P|US\d+)\]\s*)+")
STEP_NUMBER = _compile(r"\W*(?:\d+[.)]|(?:task|step) \d|T\d)")
PRIORITY = _compile(r"P\d\b|.*\bpriority\b")
DEPENDENCY = _compile(r"\b(?:depends on|blocked by)\W+?((?:task |[A-Z]+-?|#)?\d[\d.]*\b)")
LAST_STEP = _compile(
    r"run (?:\S+ ){0,3}`?tests?\b|(?:verify|test) (?:that )?(?:all|everything|the (?:fix|change))|commit\b"
)
ORDER = _compile(
    r"\b(?:work|do|complete|implement|execute|run|go|follow|tackle)\w* (?:\w+ ){0,4}(?:in (?:this |the )?order\b(?! to)"
    r"|sequential|top to bottom)|# [^#]{0,60}\bimplementation (?:plan|steps|order)|# steps\b"
)
TASK_TABLE = _compile(r"(?=.*\|\W*(?:task|item|todo|title)\W*\|)(?=.*\|\W*(?:status|id|#|priority|done)\W*\|)")
VERB = _compile(
    r"(?:add|adjust|allow|build|change|check|clean|configure|convert|create|define|delete|deploy|design|disable|document"
    r"|drop|e-?mail|enable|expose|export|extend|extract|finish|fix|generate|handle|hide|implement|import|improve"
    r"|initiali[sz]e|install|integrate|introduce|investigate|let|make|merge|migrate|move|optimi[sz]e|port|publish|raise"
    r"|reduce|refactor|remove|rename|replace|review|rewrite|round|send|set ?up|show|simplify|speed|split|support"
    r"|switch|test|translate|update|upgrade|validate|verify|wire|write)\s+\S"
)
"""How a task usually begins. Words that begin a rule, such as "keep", "use" and "run", are not among them."""
DETAIL = _compile(
    r"(?:files?|acceptance|notes?|goal|why|tests?|requirements?|depends on|priority|status|estimate|details?|see)"
    r"\b[\w ]{0,12}:|(?:must|should|do not|don't|never|only|use|keep|it|this|e\.g)\b"
)
SEQUEL = _compile(r"(?:and )?(?:then|afterwards|after that|once)\b")
OUTWARD = _compile(
    r"\bgit push\b|\b(?:npm|cargo|poetry|uv) publish\b|\b(?:terraform|kubectl) apply\b"
    r"|(?:^|[.:;,] |\b(?:and|then) )(?:(?:re)?deploy(?! (?:script|doc|guide|config|workflow|button))\b(?![./-]\w)"
    r"|(?:publish|release) (?:to|on|it|v?\d|(?:the |a )?(?:new )?(?:package|release|version|crate|image))"
    r"|push (?:\w+ ){0,3}to (?!the (?:stack|queue|array|list))"
    r"|push (?:the )?(?:branch|changes|tags?|commits?)\b|push `|push\W*$)"
)
"""A step that reaches beyond the worktree."""
MUST_FAIL = _compile(r"\bfailing tests?\b|\b(?:must|should|they) fail\b")


def strip_markup(text: str) -> str:
    text = re.sub(r"\[([^]\[]+)\]\([^)]*\)", r"\1", text)
    return re.sub(r"\*\*|~~|<!--.*?-->|\s#+$", "", text).strip()


@lru_cache(4096)
def to_plain(text: str) -> str:
    """Return a line's words without markup, leading signs, its number and tags such as `[P]`."""
    text = re.sub(r"^(?:[^\w\x21-\x7e]|[*_](?=\w))+", "", strip_markup(text))
    number = NUMBER.match(text)
    return TAGS.sub("", text[number.end() if number else 0 :])


def make_title(words: str) -> str:
    """Return a bold lead that can stand alone, or else the whole line."""
    lead = re.match(r"\W{0,3}\*\*(.+?)\*\*(?:(?<=[.:]\*\*)|\s*(?:[-–—:(]|$))", words)
    if lead and len(to_plain(lead[1]).split()) > 1 and not TASK_HEADING.fullmatch(lead[1].rstrip(".:")):
        words = lead[1].rstrip(".")
    return to_plain(words).rstrip(":") or words
