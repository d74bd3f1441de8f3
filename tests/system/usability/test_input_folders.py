"""Folders as people type them into the form for a new agent."""

import pytest

from sot_tui.engine.client import FolderSuggestions
from sot_tui.engine.terminals import new_row
from sot_tui.screens.start_form.form import StartAgentForm


@pytest.mark.parametrize(
    "text", ["My Project", r"My\ Project", "./My Project/", "'{}/My Project' ", "$HOME/My Project"]
)
def test_form_finds_a_folder_typed_as_in_a_shell(tmp_path, monkeypatch, text):
    here = tmp_path.resolve()
    (here / "My Project").mkdir()
    monkeypatch.chdir(here)
    monkeypatch.setenv("HOME", str(here))
    assert StartAgentForm(text.format(here)).build_request(FolderSuggestions()).root == f"{here}/My Project"
    assert StartAgentForm(".").build_request(FolderSuggestions()).root == str(here)


def test_completion_leaves_out_none_of_thousands_of_names(tmp_path, monkeypatch):
    monkeypatch.setattr(new_row, "LIST_SECS", 3600)
    for number in range(5010):
        (tmp_path / f"p{number}").symlink_to(".")
    assert len(list(new_row._list_subfolders_with_prefix(str(tmp_path), "P"))) == 5010
