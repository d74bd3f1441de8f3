"""Shares parsed style sheets between the apps that one test process opens.

Textual rebuilds an app's list of rules whenever a new kind of widget is mounted, and each app parses its CSS afresh.
The result depends only on the CSS and the theme's variables, and Textual never changes it afterwards.
"""

from textual.css.model import RuleSet
from textual.css.stylesheet import Stylesheet

_parse_sheet = Stylesheet.parse
_parse_source = Stylesheet._parse_rules
_sheets = {}
_sources = {}


def install():
    """Make every style sheet in this process use the cache."""
    Stylesheet.parse = _parse_sheet_once
    Stylesheet._parse_rules = _parse_source_once
    RuleSet.__hash__ = object.__hash__  # also hashes by identity, but in C


def _parse_sheet_once(sheet):
    key = (*sheet.source.items(), *sheet._variables.values(), frozenset(sheet._invalid_css))
    if key not in _sheets:
        _parse_sheet(sheet)
        _sheets[key] = sheet.rules, sheet.rules_map
    sheet._rules, sheet._rules_map = _sheets[key]
    sheet._require_parse = False


def _parse_source_once(sheet, css, **options):
    key = (css, *options.items(), *sheet._variables.values())
    if key not in _sources:
        _sources[key] = _parse_source(sheet, css, **options)
    return _sources[key]
