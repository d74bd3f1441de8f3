"""A fleet that crosses to another process is the very same there, whole or by what changed, whatever stands in it."""

import json
from collections.abc import Mapping
from typing import Any

import pytest
from hypothesis import strategies as st

from sot_tui.agents.report import BackgroundTask, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import AsyncQuestion, Session
from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.agents.sessions.usage import RateLimitWindow, SessionUsage
from sot_tui.base import json_values
from sot_tui.fleet.lifecycle.records import MissingFolder, StartedTask
from sot_tui.fleet.merges import MergedTask, MergeQueueEntry, MergeState
from sot_tui.fleet.planned.conditions import StartCondition
from sot_tui.fleet.planned.proposals import Proposal
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.reading import fleet_deltas
from sot_tui.fleet.status.reviews import AgentReview
from sot_tui.fleet.turns.values import AgentTurn, TurnState
from sot_tui.fleet.values.attention import Absence, AgentStateWhenSnoozed
from sot_tui.fleet.values.engine import EngineRole, ServiceFailure
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus, MailNoticeFailure, PeerQuestion
from sot_tui.fleet.values.prompts import Continuation, PromptQueue, QueuedPrompt, SentPrompt
from sot_tui.fleet.values.registry import RegistryEntry, RegistryReadResult, RegistryReadStatus
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockRemoval, RegistryLockState
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.fleet.values.states import State
from sot_tui.fleet.values.terminals import FormatWarning, RowSnapshot
from sot_tui.git.checks.results import CheckState, PassEvidence, TurnEnd, WorkCheck, WorkDoubts
from sot_tui.git.decisions.values import DecidedWork, Decision
from sot_tui.git.merges.pending.offers import Offer, OfferedTask
from sot_tui.git.pulls.values import CombinedRequestPart, PullRequest, PullRequestStatus, ReturnedTask
from sot_tui.git.status import ChangedFile, ChangedFileAndLineCounts, GitStatus, PredictedConflict
from tests.support.examples import given_few_or_many

pytestmark = pytest.mark.bytes

# Any text at all, halves of surrogate pairs and the bytes of a path that is no UTF-8 included.
TEXT = st.text(st.characters(exclude_categories=()), max_size=8)
NUMBER = st.floats(allow_nan=False, allow_infinity=False)
TIME = NUMBER.map(lambda time: time or None)
"""A time that may be absent. JSON spells None as 0, so it is never 0."""
COUNT = st.integers(0, 1 << 40)
JSON = st.none() | st.booleans() | st.integers() | TEXT | st.lists(st.integers(), max_size=2)

AGENT = st.builds(
    RegistryEntry,
    TEXT,
    host=TEXT,
    expertise=st.tuples(TEXT, TEXT),
    state=st.none() | st.sampled_from(State),
    is_done=st.booleans(),
)
REQUEST = st.builds(PendingAgentRequest, TEXT, TEXT, TEXT, NUMBER, TEXT, TEXT, st.tuples(TEXT), st.tuples(TEXT))
ASKED = st.builds(PeerQuestion, TEXT, TEXT, TEXT, TEXT, NUMBER)
MAIL = st.builds(
    InboxSummary,
    st.sampled_from(MailCountStatus),
    COUNT,
    TEXT,
    TEXT,
    COUNT,
    questions=st.tuples(REQUEST),
    asked=st.tuples(ASKED),
)
ASIDE = st.builds(AgentStateWhenSnoozed, TEXT, TEXT, COUNT, TEXT)
ASYNC_QUESTION = st.builds(AsyncQuestion, TEXT, NUMBER, TEXT, st.tuples(TEXT))
REPORT = st.builds(
    StatusReport, TEXT, TEXT, TEXT, NUMBER, parts=st.tuples(st.builds(BackgroundTask, TEXT, TEXT, TEXT, NUMBER))
)
ROW = st.builds(
    RowSnapshot,
    TEXT,
    TEXT,
    TEXT,
    TEXT,
    TEXT,
    TEXT,
    handle=TEXT,
    since=TIME,
    report=REPORT,
    screen_report=REPORT,
    foreground_program=st.none() | TEXT,
    last_session=st.none(),
    interrupted_at=TIME,
    started_at=TIME,
)
USAGE = st.builds(
    SessionUsage,
    TEXT,
    st.none() | NUMBER,
    NUMBER,
    st.tuples(st.builds(RateLimitWindow, COUNT, NUMBER, NUMBER, NUMBER)),
    NUMBER,
)
GIT = st.builds(
    GitStatus,
    NUMBER,
    TEXT,
    ahead=st.none() | COUNT,
    totals=st.none() | st.builds(ChangedFileAndLineCounts, COUNT),
    largest_files=st.tuples(st.builds(ChangedFile, TEXT, TEXT)),
    conflicts=st.tuples(st.builds(PredictedConflict, TEXT, st.booleans(), st.tuples(TEXT), COUNT)),
)
UNWOKEN = st.builds(MailNoticeFailure, TEXT, NUMBER)
LOCK = st.builds(
    RegistryLockState,
    st.sampled_from(RegistryLockPhase),
    TEXT,
    TEXT,
    NUMBER,
    st.booleans(),
    TEXT,
    TEXT,
    COUNT,
    NUMBER,
    NUMBER,
)
REGISTRY = st.builds(
    RegistryReadResult, st.sampled_from(RegistryReadStatus), st.none() | NUMBER, st.booleans(), TEXT, JSON
)


def mapping(of: st.SearchStrategy[Any]) -> st.SearchStrategy[Mapping[str, Any]]:
    return st.dictionaries(TEXT, of, max_size=4).map(frozendict)


WHEN = st.builds(StartCondition, TEXT, NUMBER, TEXT, TEXT)
PROMPT = st.builds(QueuedPrompt, TEXT, TEXT, NUMBER, when=WHEN)
WORK = st.none() | st.builds(DecidedWork, TEXT, TEXT, TEXT, st.none() | TEXT, st.tuples(TEXT))


def make_check(state, text, at, names):
    doubts = WorkDoubts(lost_tests=names)
    end = TurnEnd(at, text)
    return WorkCheck(state, text, at, changed_tests=names, evidence=PassEvidence(text), turn_end=end, doubts=doubts)


MARK = st.builds(TurnMark, st.none() | COUNT, NUMBER)
st.register_type_strategy(TurnMark, MARK)
FIELDS = dict(  # noqa: C408  (the keys are keyword arguments)
    home=TEXT,
    user_home=TEXT,
    address_host=TEXT,
    host=TEXT,
    operator=TEXT,
    revision=COUNT,
    registry_entries=mapping(AGENT),
    mail=mapping(MAIL),
    registry=REGISTRY,
    lock=LOCK,
    service_failures=st.lists(st.builds(ServiceFailure, TEXT, TEXT, NUMBER), max_size=2).map(tuple),
    live_secs=NUMBER,
    doubt_secs=NUMBER,
    snoozes=mapping(ASIDE),
    role=st.sampled_from(EngineRole),
    read_only_reason=TEXT,
    waiting_for=TEXT,
    event_count=COUNT,
    rows=mapping(ROW),
    mail_notice_failures=mapping(UNWOKEN),
    stalled_mail=mapping(UNWOKEN),
    sessions=mapping(
        st.builds(Session, TEXT, TEXT, report=REPORT, usage=USAGE, finished=NUMBER, questions=st.tuples(ASYNC_QUESTION))
    ),
    session_links=mapping(st.builds(HandleSessionLink, TEXT, TEXT, st.booleans())),
    requests=mapping(REQUEST),
    git=mapping(GIT),
    pull_requests=mapping(
        st.builds(
            PullRequestStatus,
            st.none() | st.builds(PullRequest, COUNT, TEXT),
            TEXT,
            NUMBER,
            returned=st.none() | st.builds(ReturnedTask, TEXT, TEXT, TEXT, NUMBER),
            part=st.none() | st.builds(CombinedRequestPart, TEXT, TEXT, TEXT, NUMBER, COUNT),
        )
    ),
    is_away=st.booleans(),
    merges=mapping(
        st.builds(MergeQueueEntry, TEXT, TEXT, TEXT, TEXT, TEXT, state=st.sampled_from(MergeState), since=NUMBER)
    ),
    queues=mapping(
        st.builds(
            PromptQueue,
            st.tuples(PROMPT),
            TEXT,
            TEXT,
            TEXT,
            continuation=st.none() | st.builds(Continuation, NUMBER, TEXT),
        )
    ),
    planned_tasks=mapping(st.builds(PlannedTask, *[TEXT] * 7, when=WHEN, held_since=TIME, arguments=st.tuples(TEXT))),
    checks=mapping(st.builds(make_check, st.sampled_from(CheckState), TEXT, TIME, st.tuples(TEXT))),
    reviews=mapping(st.builds(AgentReview, id=TEXT, open_findings=COUNT)),
    merged_tasks=mapping(st.builds(MergedTask, TEXT, TEXT, TEXT, st.just(WorkCheck()), TIME, TEXT)),
    sent_prompts=mapping(st.builds(SentPrompt, NUMBER, NUMBER)),
    hand_overs=mapping(TEXT),
    started_tasks=mapping(st.builds(StartedTask, TEXT, TEXT, st.booleans(), TIME, TEXT, TIME, st.tuples(TEXT))),
    decisions=mapping(
        st.builds(Decision, TEXT, TEXT, NUMBER, TEXT, NUMBER, WORK, st.tuples(TEXT), MARK, MARK, st.tuples(NUMBER))
    ),
    turns=mapping(st.builds(AgentTurn, st.sampled_from(TurnState), MARK, NUMBER, NUMBER, NUMBER, COUNT, NUMBER)),
    last_turn_number=COUNT,
    format_warnings=mapping(st.builds(FormatWarning, TEXT, st.booleans())),
    reviewed_stops=st.none() | st.tuples(TEXT),
    shell_landings=st.tuples(TEXT),
    hidden_rows=st.tuples(TEXT),
    idle_exchanges=st.none() | st.tuples(st.tuples(TEXT, TEXT)),
    proposals=mapping(st.builds(Proposal, *[TEXT] * 4, NUMBER, TEXT, TEXT, TEXT, st.just(()), st.booleans())),
    proposed_reviews=mapping(st.builds(Proposal, *[TEXT] * 4, NUMBER, tasks=st.just(()), reviewer=TEXT)),
    offers=mapping(st.builds(Offer, *[TEXT] * 5, NUMBER, st.tuples(st.builds(OfferedTask, TEXT, TEXT, TEXT)))),
    missing_folders=mapping(st.builds(MissingFolder, st.booleans(), st.booleans(), st.none())),
    allowed_request_ids=st.tuples(TEXT),
    absence=st.builds(Absence, TIME, TIME),
    last_lock_removal=st.none() | st.builds(RegistryLockRemoval, TEXT, TEXT, NUMBER),
)


def has_no_nan(fleet):
    """Hypothesis sometimes fills in a field that is not listed above, and NaN would not equal itself."""
    return "=nan" not in repr(fleet)


FLEET = st.lists(st.sampled_from(sorted(FIELDS)), max_size=10).flatmap(
    lambda names: st.builds(Fleet, **{name: FIELDS[name] for name in ("registry_entries", *names)}).filter(has_no_nan)
)
"""Some fields at a time: two fleets with every field drawn are more data than Hypothesis allows for one example."""


def crossed(was: Fleet, newer: Fleet) -> Fleet:
    return fleet_deltas.apply_fleet_delta(was, json.loads(json.dumps(fleet_deltas.compute_fleet_delta(was, newer))))


def orders(fleet: Fleet) -> list[list[str]]:
    return [
        list(fleet.registry_entries),
        list(fleet.mail),
        list(fleet.snoozes),
        list(fleet.rows),
        list(fleet.mail_notice_failures),
    ]


def test_generated_fleets_cover_every_field() -> None:
    assert set(Fleet.__struct_fields__) == set(FIELDS)


@given_few_or_many(FLEET, FLEET, few=40, many=300)
def test_fleet_survives_a_round_trip_unchanged_and_in_the_same_order(first: Fleet, second: Fleet) -> None:
    whole = crossed(Fleet(), first)
    assert whole == first
    assert orders(whole) == orders(first)
    then = crossed(whole, second)
    assert then == second
    assert orders(then) == orders(second)
    assert fleet_deltas.compute_fleet_delta(then, second) == {}
    assert json_values.decode_value(Fleet, json.loads(json.dumps(json_values.encode_value(first)))) == first


@given_few_or_many(FLEET, FLEET, few=10, many=300)
def test_fleet_survives_a_field_by_field_transfer_unchanged(first: Fleet, second: Fleet) -> None:
    first = first.replace(
        registry_entries=frozendict(
            {**{key: RegistryEntry(key) for key in second.registry_entries}, **first.registry_entries}
        )
    )
    delta = json.loads(json.dumps(fleet_deltas.compute_fleet_delta(first, second, by_field=True)))
    then = fleet_deltas.apply_fleet_delta(first, delta)
    assert (then, orders(then)) == (second, orders(second))
    assert "put" not in delta.get("registry_entries", {})


@given_few_or_many(FLEET, few=10, many=300)
def test_only_the_changed_handle_is_transferred(fleet: Fleet) -> None:
    agents = dict(fleet.registry_entries) | {"one": RegistryEntry("one", summary="a")}
    was = fleet.replace(registry_entries=frozendict(agents))
    newer = was.replace(registry_entries=frozendict(agents | {"one": RegistryEntry("one", summary="b")}))
    said = fleet_deltas.compute_fleet_delta(was, newer)
    assert list(said) == ["agents"]
    assert list(said["agents"]) == ["put"]
    assert list(said["agents"]["put"]) == ["one"]


@pytest.mark.parametrize(
    "said",
    [
        [],
        {"agents": []},
        {"agents": {"put": {"a": 3}}},
        {"agents": {"put": []}},
        {"agents": {"gone": "a"}},
        {"agents": {"order": ["a"]}},
        {"agents": {"else": 1}},
        {"mail": {"put": {"a": {"trust": "certain"}}}},
        {"agents": {"patch": {"unlisted": {"summary": "a"}}}},
        {"patch": {"host": {}}},
        {"patch": {"registry": {"read_at": 1 << 60}}},
        {"stance": "hosts"},
        {"faults": [{"duty": "x"}]},
        {"revision": True},
        {"home": None},
    ],
)
@pytest.mark.guard
def test_all_changes_are_refused_if_one_is_not_understood(said: object) -> None:
    with pytest.raises(json_values.JsonDecodingError):
        fleet_deltas.apply_fleet_delta(Fleet(), said)


def test_tuple_that_does_not_match_its_type_is_refused() -> None:
    assert json_values.decode_value(tuple[int, str], [1, "a"]) == (1, "a")
    for said in ([1], [1, "a", "b"], ["a", 1], "ab"):
        with pytest.raises(json_values.JsonDecodingError):
            json_values.decode_value(tuple[int, str], said)
