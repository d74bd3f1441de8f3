"""Who counts as working in a checkout."""

from sot_tui.fleet.queries.checkout_agents import list_agents_in_checkout
from tests.support.screens.scenes import Scene


def test_agent_works_in_its_checkout_but_a_shell_does_not():
    scene = Scene({"api": "o"})
    assert [agent.id for agent in list_agents_in_checkout(scene.fleet, "/src/api")] == ["row:api"]
    scene.make_peers("api")
    assert list_agents_in_checkout(scene.fleet, "/src/api") == []
