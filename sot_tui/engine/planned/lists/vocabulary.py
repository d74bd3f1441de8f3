"""The words and signs by which people mark what a part of their plan is. They are English, with a few exceptions."""

import re
from functools import lru_cache


def _compile(pattern: str) -> re.Pattern[str]:
    return re.compile(pattern, re.IGNORECASE)


DONE = "done"
STRUCK = "struck out"
OPTIONAL = "optional"
POSTPONED = "postponed"
CHECKPOINT = "a checkpoint"
PLACEHOLDER = "no task"
NOTES = "notes"
CRITERION = "criteria"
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
    PLACEHOLDER: _compile(rf"(?:(?:status|task|priority) )?(?:legend|template){_END}|(?:status )?key:?$"),
}
"""What the start of a heading says about everything below it."""

EMPTY_ITEM = _compile(
    r"|…|n/?a|tb[ad]|empty|(?:none|nothing)(?: \w+){0,3}|no (?:\w+ )?(?:tasks|items|bugs|issues)(?: \w+){0,3}"
    r"|\[[^]]*\]|<[^>]*>|add (?:\w+ ){0,2}(?:tasks?|items?) here|(?:last )?updated?:.*|last updated .*"
    r"|=? ?(?:to ?do|not started|pending|in progress|completed|blocked)"
)
"""A whole item that stands for no work: a placeholder, a footer, or a line of a legend."""
CRITERIA = _compile(
    rf"(?:[\w-]+ )?criteria{_END}|definition of done|done when|acceptance{_END}|success metrics|checkpoint"
)
NOTES_SECTION = _compile(
    r"(?:(?:additional|coding|current|design|development|file|general|global|ground|implementation|important|key|open"
    r"|project|relevant|tech|technical) )?"
    r"(?:notes?|rules|conventions|guidelines|constraints|principles|instructions|assumptions|context|overview"
    r"|background|summary|goals?|objectives?|purpose|scope|dependencies|references?|resources|links|architecture"
    r"|stack|risks?|decisions|questions|requirements|prerequisites|strategy|approach|format|files|structure"
    rf"|state|status|timeline|verification|problem|examples?)(?:{_END}| (?:for|by|to)\b)"
    rf"|(?:table of )?contents$|how to\b|{CRITERIA.pattern}"
)
"""A heading whose plain items are not tasks."""

PHASE = _compile(
    r"(?:phase|stage|milestone|sprint|wave|part|week|day|fase|etapa|阶段)(?:\s*\d|\s+(?:[A-Z]|[IVX]+)\b)"
    r"|M\d+\b|第.{1,3}阶段"
)
TASK_HEADING = _compile(r"(?:task|step|story|ticket|issue|任务)[ #-]*[A-Z]?\d|(?-i:[A-Z]{1,5}-\d+|T\d+)\b|#\d+")
_NUMBER = re.compile(r"(?:(?P<id>\d+(?:\.\d+)+|T\d+\w?)[.:)]?|(?P<whole>\d+)[.)])(?:\s+[-–—])?\s+")
_TAGS = re.compile(r"^(?:\[(?:P|US\d+)\]\s*)+")
STEP_NUMBER = _compile(r"\W*(?:\d+[.)]|(?:task|step) \d|T\d)")
PRIORITY = _compile(r"P\d\b|.*\bpriority\b")
DEPENDENCY = _compile(
    r"\b(?:(?:depend(?:s|ent)? (?:up)?on|blocked (?:by|on)|builds on|depends:|dependenc(?:y|ies):|prerequisites?:)"
    r"(?!\W*(?:none|nothing|n/a|$))|(?:after|requires|needs) (?:task |step |item |#|T|[A-Z]+-)\d"
    r"|(?:needs|requires) [^.\n]{1,40} first\b"
    r"|(?:after|once) [^.\n]{1,40} (?:is|are) (?:done|merged|finished|in place))"
)
ORDER = _compile(
    r"\b(?:work|do|complete|implement|execute|run|go|follow|tackle)\w* (?:\w+ ){0,4}"
    r"(?:in (?:this |the )?order\b(?! to)|sequential|top to bottom)"
    r"|# [^#]{0,60}\bimplementation (?:plan|steps|order)|# steps\b"
)
TASK_TABLE = _compile(r"(?=.*\|\W*(?:task|item|todo|title)\W*\|)(?=.*\|\W*(?:status|id|#|priority|done)\W*\|)")
"""The head of a table with one task in each row."""
TASK_COLUMN = _compile(r"(?:^|\|)\W*(?:task|item|todo|status|priority)\W*(?:\||$)")
BOX_IN_CELL = re.compile(r"\[ \]|[☐⬜🔲]")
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
FIELD = re.compile(r"[*_]+[^*_]+(?::[*_]|[*_]+:)")
"""A name in bold or italics, such as `**Files:**`."""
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
_MARKUP = re.compile(
    r"""
    (?P<code>`[^`\n]+`)
    | \[(?P<label>[^]\[]+)\]\([^)]*\)
    # Only a pair is emphasis. The signs in 2**8, src/**/a.py and f(**a, **b) are text.
    | (?<![A-Za-z0-9/])(?P<sign>\*\*|~~)
      (?P<emphasized>(?:`[^`\n]*`|[^`\n]){1,1000}?)
      (?:(?<=\S)(?P=sign)(?![A-Za-z0-9])|(?P=sign)(?![\w/]))
    | <!--.*?-->
    | \s\#+$
    """,
    re.VERBOSE,
)


def strip_markup(text: str) -> str:
    """Remove links, bold and struck-out marks, comments and a heading's closing signs. Code is kept as it is."""

    def keep_words(match: re.Match[str]) -> str:
        if match["code"]:
            return match["code"]
        return _MARKUP.sub(keep_words, match["label"] or match["emphasized"] or "")

    return _MARKUP.sub(keep_words, text).strip()


def read_number(words: str) -> str:
    number = _NUMBER.match(strip_markup(words))
    if not number:
        return ""
    return number["id"] or number["whole"]


@lru_cache(4096)
def to_plain(text: str) -> str:
    """Return a line's words without markup, leading signs, its number and tags such as `[P]`."""
    text = re.sub(r"^(?:[^\w\x21-\x7e]|[*_](?=\w))+", "", strip_markup(text))
    number = _NUMBER.match(text)
    return _TAGS.sub("", text[number.end() if number else 0 :])


def make_title(words: str) -> str:
    """Return a bold lead that can stand alone, or else the whole line."""
    lead = re.match(r"\W{0,3}\*\*(.+?)\*\*(?:(?<=[.:]\*\*)|\s*(?:[-–—:(]|$))", words)
    if lead and len(to_plain(lead[1]).split()) > 1 and not TASK_HEADING.fullmatch(lead[1].rstrip(".:")):
        words = lead[1].rstrip(".")
    return to_plain(words).rstrip(":") or words
