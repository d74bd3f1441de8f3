"""Few examples in every run, and many in the torture suite."""

from __future__ import annotations

import inspect

import pytest
from hypothesis import given, settings


def few_or_many(few, many):
    """Run a test with `examples` as `few`, and under the mark `torture` as `many`."""
    return pytest.mark.parametrize("examples", [few, pytest.param(many, marks=pytest.mark.torture)])


def given_few_or_many(*strategies, few, many):
    """Draw a test's last arguments, as `given` does, in both forms; those before them are fixtures."""

    def in_both_forms(check):
        def test(examples, **fixtures):
            settings(max_examples=examples)(given(*strategies)(check))(**fixtures)

        names = ["examples", *list(inspect.signature(check).parameters)[: -len(strategies)]]
        test.__signature__ = inspect.Signature(
            [inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY) for name in names]
        )
        return few_or_many(few, many)(test)

    return in_both_forms
