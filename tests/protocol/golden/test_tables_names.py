"""The golden tables about names, work state and ancestries, row by row through the functions."""

from typing import Any

import pytest

from sot_tui.base.clock import Timestamp
from sot_tui.comm import facts, names
from sot_tui.identity import ancestry
from sot_tui.identity.ancestry import AncestorChain, AncestorProcess
from tests.protocol.golden.tables import rows


@pytest.mark.parametrize("row", rows("host-piece"), ids=lambda row: repr(row["host"]))
def test_host_piece_matches_the_observed_values(row: dict[str, Any]) -> None:
    assert names.build_handle_host_suffix(row["host"]) == row["piece"]


@pytest.mark.parametrize("row", rows("name-reduction"), ids=lambda row: f"{row['name'][:30]!r}-{row['max']}")
def test_reduced_name_matches_the_observed_values(row: dict[str, Any]) -> None:
    assert names.sanitize_name_for_handle(row["name"], row["max"]) == row["reduced"]


@pytest.mark.parametrize("row", rows("slug"), ids=lambda row: repr(row["label"]))
def test_slug_of_a_label_matches_the_observed_values(row: dict[str, Any]) -> None:
    assert names.slugify(row["label"]) == row["slug"]


def test_status_verbs_match_the_observed_results_for_every_combination_of_facts() -> None:
    now = Timestamp("2026-01-02T03:04:05Z")
    wrong = []
    for number, row in enumerate(rows("status"), 1):
        after = facts.apply_status_to_registry_entry(
            row["before"], facts.StatusSubcommand(row["verb"]), row.get("text"), row.get("origin", ""), now
        )
        got = ({name: after[name] for name in facts.FACTS if name in after}, after["state"], after["summary"])
        if got != (row["after"], row["state"], row["summary"]):
            wrong.append((number, row, got))
    assert not wrong


@pytest.mark.parametrize("row", rows("agent-layers"), ids=lambda row: row["what"])
def test_ancestry_verdict_matches_the_observed_values(row: dict[str, Any]) -> None:
    chain = tuple(AncestorProcess(tuple(args)) for args in row["chain"])
    judgement = ancestry.analyze_ancestry(AncestorChain(chain, complete=row["walk_ends"] == "top"), row["row"])
    assert (list(judgement.agents), judgement.verdict.value) == (row["agents"], row["verdict"])
