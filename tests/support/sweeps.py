"""Marks for a costly test with many cases: the gate runs the telling ones, and the hunt runs them all."""

import itertools

import pytest

from tests.support.screens.transports import over_both_transports


def sweep(*, in_gate, **values_by_name):
    """Run a test with every combination of the values. Those that `in_gate` does not list are left to the hunt."""
    cases = list(itertools.product(*values_by_name.values()))
    assert all(case in cases for case in in_gate), in_gate
    marked = [pytest.param(*case, marks=() if case in in_gate else pytest.mark.stress) for case in cases]
    return pytest.mark.parametrize(list(values_by_name), marked)


def over_socket_in_gate(test):
    """Like `over_both_transports`, but the gate runs only the socket, which takes the same commands a longer way."""
    transports = [pytest.param("embedded", marks=pytest.mark.stress), pytest.param("socket", marks=pytest.mark.as_user)]
    return pytest.mark.parametrize("either_transport", transports, indirect=True)(over_both_transports(test))
