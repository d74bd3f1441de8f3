"""A sandboxed list is tried, checked and landed confined on a server too."""

import pytest

from tests.confinement.test_plans import pretend_to_have_sandbox

pytestmark = [pytest.mark.e2e, pytest.mark.needs("bwrap")]


def test_server_tries_checks_and_lands_a_sandboxed_list_confined(pair):
    def set_check(check):
        saved = pair.atlas.run_engine_command("save_project_settings", folder=str(pair.copy), answer={"check": check})
        assert saved["good"]

    pretend_to_have_sandbox(pair.atlas.home / ".local/bin/claude")
    pair.send_project()
    pair.write_list("tax")
    set_check("touch ~/database")
    pair.commit("unsent")
    assert "main passes only outside the sandbox" in pair.plan("--mode", "sandbox", code=1)
    assert pair.there.states() == {}

    set_check("[ ! -e tax ] || ! touch ~/escaped")
    assert "Planned 1 task on atlas" in pair.plan("--mode", "sandbox")
    pair.there.wait_for(**{"touch-tax": "passed"})
    pair.commit("newer")
    pair.merge("--passed")
    assert "tax" in pair.list_files()
    assert not (pair.atlas.home / "escaped").exists()
