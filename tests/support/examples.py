"""Decorators that run a property test with few examples normally, and with many in the torture suite."""

import inspect

import pytest
from hypothesis import given, settings


def few_or_many(few, many):
    """Parametrize `examples` with `few`, and with `many` under the `torture` mark."""
    return pytest.mark.parametrize("examples", [few, pytest.param(many, marks=pytest.mark.torture)])


def given_few_or_many(*strategies, few, many):
    """Like Hypothesis's `given`, combined with `few_or_many`.

    The strategies fill the test's last arguments. Earlier arguments are fixtures.
    """

    def in_both_forms(check):
        def test(examples, **fixtures):
            settings(max_examples=examples)(given(*strategies)(check))(**fixtures)

        names = ["examples", *list(inspect.signature(check).parameters)[: -len(strategies)]]
        test.__signature__ = inspect.Signature(
            [inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY) for name in names]
        )
        return few_or_many(few, many)(test)

    return in_both_forms
