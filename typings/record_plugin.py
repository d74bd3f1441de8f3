"""A mypy plugin that checks the names and types of the fields that are passed to `Record.replace`."""

from collections.abc import Callable
from typing import Any

from mypy.plugin import AttributeContext, Plugin
from mypy.types import Type


def _get_replace_signature(context: AttributeContext) -> Type:
    """Return the signature of `__replace__`, which mypy derives from each record's fields."""
    checker: Any = context.api
    return checker.expr_checker.analyze_external_member_access("__replace__", context.type, context.context)


class RecordPlugin(Plugin):
    def get_attribute_hook(self, fullname: str) -> Callable[[AttributeContext], Type] | None:
        return _get_replace_signature if fullname == "sot_tui.base.records.Record.replace" else None


def plugin(_version: str) -> type[Plugin]:
    return RecordPlugin
