"""What the project's question proposes and warns of, and how the user's answer is stored and approved."""

import shlex
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git import project
from sot_tui.git.working_copy import approval, databases, question
from sot_tui.git.working_copy.values import ProjectRecipe
from tests.worktrees.linked import write_files

pytestmark = pytest.mark.guard


def test_proposal_leaves_out_production_files_and_those_that_name_a_database(shop):
    files = dict.fromkeys((".env.production", ".env.a\x1b", ".env.[x]"), "")
    write_files(shop.top, files | {".gitignore": ".env*", ".env": "DB_URL=postgres://me:secret@localhost/shop"})
    asked = question.read_question(str(shop.top))
    assert shlex.split(asked.proposed.copy) == [r".env.\[x\]"]
    assert asked.notes[0] == "Not copied, so that tests cannot write to your own database: DB_URL in .env"
    (shop.top / ".worktreeinclude").touch()
    assert question.read_question(str(shop.top)).proposed.copy == ""


def test_database_warning_is_only_about_real_databases_and_is_harmless(tmp_path):
    write_files(tmp_path, {".env": "PORT=1\nDB_NAME=test_shop", "\x1b.env": "DB_NAME=shop"})
    assert databases.describe_shared_database(str(tmp_path), [".env"]) == ""
    assert databases.describe_shared_database(str(tmp_path), ["\x1b.env"]).isprintable()


def test_answer_is_stored_and_approved_and_what_was_removed_is_not_proposed_again(shop, monkeypatch):
    top = str(shop.top)
    proposal = SimpleNamespace(setup="npm ci", check="npm test", unchecked="", notes=[], optional_steps=[])
    monkeypatch.setattr(question, "suggest_setup", lambda _: proposal)
    for answer in (ProjectRecipe(copy="'open"), ProjectRecipe(check="a\0b")):
        with pytest.raises(RefusedError):
            question.save_answer(top, answer)
    question.save_answer(top, answer := ProjectRecipe(check="make test"), check_turns=True)
    asked = question.read_question(top)
    assert (asked.current, asked.proposed, asked.is_check_approved, asked.checks_turns) == (answer, answer, True, True)
    assert project.read_project_settings(top).was_asked
    question.save_answer(top, ProjectRecipe(), check_turns=True)
    assert not approval.checks_turns(f"{top}/.git")
    shop.sh("git config sot-tui.check evil; git config sot-tui.setup evil; git config sot-tui.teardown evil")
    question.save_answer(top, None)
    asked = question.read_question(top, only_if_due=True)
    assert not any((asked.is_check_approved, asked.is_setup_approved, asked.is_teardown_approved))
