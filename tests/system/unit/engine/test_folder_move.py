"""`sotd moved` rewrites only this machine's paths under a folder that has really moved, while no engine runs."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.client import daemon_lock
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.daemon.moving import rewrite_paths_after_folder_move
from sot_tui.engine.terminals.row import Row
from sot_tui.engine.terminals.store import TerminalRecordStore
from sot_tui.fleet import former_names
from sot_tui.identity import self_files, session_identity

pytestmark = pytest.mark.guard


@pytest.fixture
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    (tmp_path / "new").mkdir()
    home = CommHome(str(tmp_path / "new/comm"))
    ensure_comm_home(home)
    return home


def test_move_is_refused_if_it_has_not_happened_or_cannot_be_recorded(home, tmp_path):
    def refuse(reason, old="old", new="new", **variables):
        with pytest.raises(RefusedError, match=reason):
            rewrite_paths_after_folder_move(home, {**os.environ, **variables}, f"{tmp_path}/{old}", f"{tmp_path}/{new}")

    (tmp_path / "file").touch()
    refuse("is not a folder", new="missing")
    refuse("has not moved", old="new")
    refuse("has not moved", old="file")
    refuse("could not be opened", XDG_STATE_HOME=str(tmp_path / "file"))
    held = daemon_lock.try_acquire_daemon_lock(home, os.environ, "daemon")
    try:
        refuse("sotd stop")
    finally:
        daemon_lock.release_daemon_lock(home, held)
    Path(home.registry_path).write_text("{")
    refuse("registry")


def test_recorded_move_leaves_the_paths_of_other_folders_and_machines(home, tmp_path):
    old = f"{tmp_path}/old"
    new = f"{tmp_path}/new"
    registry = Path(home.registry_path)
    store = TerminalRecordStore(home, os.environ, "box")
    places = {"mine": ("box", f"{old}/shop"), "far": ("far", f"{old}/shop"), "near": ("box", f"{old}er/shop")}
    entries = {name: {"host": host, "root": root} for name, (host, root) in places.items()}
    registry.write_text(json.dumps({**json.loads(registry.read_text()), "agents": entries}))
    files = [f"{home.session_identity_files_folder}/{host}__{name}.txt" for name, (host, _) in places.items()]
    for file, (name, (_, root)) in zip(files, places.items(), strict=True):
        session_identity.write_self_file(home, file, name, session_identity.build_project_for_folder(root))
    self_files.record_owning_project(home, os.environ, "mine", f"{old}/shop")
    store.save(Row("ws-1", "shop", "shop", f"{old}/shop", 1))

    assert "are now in" in rewrite_paths_after_folder_move(home, os.environ, old, new)

    expected = [f"{new}/shop", f"{old}/shop", f"{old}er/shop"]
    assert [json.loads(registry.read_text())["agents"][name]["root"] for name in places] == expected
    assert [self_files.parse_self_file(Path(file).read_bytes()).root for file in files] == expected
    assert self_files.read_owning_project(home, os.environ, "mine") == store.load()[0][0].root == expected[0]
    link = former_names.get_mail_folder_redirect_path(paths.tui_state_folder(os.environ), f"{old}/comm")
    assert os.readlink(link) == home.path
    assert "no project" in rewrite_paths_after_folder_move(home, os.environ, old, new)
