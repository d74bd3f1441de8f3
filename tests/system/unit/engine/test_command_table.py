"""The command table: every command has a name, an access level, a handler and a way to be refused."""

import subprocess
import sys
from enum import Enum
from typing import get_origin

import pytest
from msgspec import StructMeta
from msgspec.structs import fields

from sot_tui.base.errors import RefusedError
from sot_tui.client import command as table
from sot_tui.engine import service
from sot_tui.engine.client import COMMANDS, Command, CommandOutcome, CreateRow, SendMessage, SetAwayMode
from sot_tui.engine.commands import HANDLERS, command_handler

USER_ONLY = (
    "answer_dialog answer_need set_away change_account continue_limited "
    "send_prompt edit_prompt move_prompt remove_prompt pause_queue"
)
WRITES = (
    "broadcast clear_done create_row drop_draft end_row keep_draft lay_out leave listed mark_opened open_shell recover "
    "rest_writes resume_row send set_aside take_up"
)


def example(kind):
    """Build a value of a type, with only its required fields."""
    if isinstance(kind, StructMeta):
        return kind(**{field.name: example(field.type) for field in fields(kind) if field.required})
    if get_origin(kind) is tuple:
        return ()
    return next(iter(kind)) if issubclass(kind, Enum) else kind()


def test_every_command_has_a_handler_once_the_engine_is_loaded():
    assert set(HANDLERS) == set(COMMANDS.values())
    assert {handler.run.__module__ for handler in HANDLERS.values()} <= {m.__name__ for m in service.FEATURES}


@pytest.mark.parametrize("name", COMMANDS)
def test_refused_command_gives_the_reason_in_its_own_result_type_or_an_error(name):
    command = example(COMMANDS[name])
    for report in (command.build_refusal, command.build_failure):
        try:
            result = report("THE REASON")
        except RefusedError as error:
            result = error
        assert isinstance(result, command.spec.result) or (
            isinstance(result, RefusedError) and not command.needs_write_access()
        )
        assert "THE REASON" in repr(result) or name in {"listed", "mark_opened", "rest_writes"}
    assert "nothing was" not in repr(result), "a command that was not answered may have run"


@pytest.mark.parametrize("name", f"{USER_ONLY} {WRITES}".split())
def test_restricted_command_stays_restricted(name):
    command = example(COMMANDS[name])
    assert command.needs_write_access()
    assert command.is_user_only() == (name in USER_ONLY.split())


def test_command_that_carries_an_answer_or_a_prompt_is_user_only():
    assert SendMessage("anna", "[answer 0123abcd] yes").is_user_only()
    assert CreateRow("", "/", task="fix it").is_user_only()


@pytest.mark.parametrize("access", [{}, {"access": "anyone"}, {"access": None}])
def test_missing_or_unknown_access_level_is_the_strictest(monkeypatch, access):
    monkeypatch.setattr(table, "COMMANDS", {})

    class Careless(Command[CommandOutcome], name="careless", **access):
        pass

    assert Careless().needs_write_access()
    assert Careless().is_user_only()


@pytest.mark.parametrize("name", [{}, {"name": ""}, {"name": "send"}])
def test_command_cannot_be_defined_without_its_own_name(name):
    with pytest.raises(TypeError, match="name"):

        class Nameless(Command[CommandOutcome], **name):
            pass


def test_second_handler_for_a_command_is_an_error():
    with pytest.raises(TypeError, match="set_away has two handlers"):
        command_handler(SetAwayMode)(print)


def test_client_knows_every_command_without_importing_the_handlers():
    code = (
        "import sys; from sot_tui.engine import client; from sot_tui.engine.window import socket_client; "
        "print(len(client.COMMANDS), *sys.modules)"
    )
    count, *modules = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert int(count) == len(COMMANDS)
    assert "sot_tui.engine.commands" not in modules
