"""A terminal of Codex and its server are one agent; a Codex that another has started is a second one."""

import pytest

from sot_tui.identity.ancestry import AncestorChain, AncestorProcess, analyze_ancestry

OWN = "codex app-server --listen unix:///a"
SHARED = "codex app-server --listen unix:// --managed-daemon"


@pytest.mark.parametrize(
    ("above", "agents"),
    [
        ([OWN, "sh", "codex --remote unix:///a"], 1),
        ([OWN, f"node /bin/{OWN}", "sh", "node /bin/codex --remote unix:///a"], 1),
        ([SHARED, "codex"], 1),
        ([OWN, "sh", "codex --remote unix:///b"], 2),
        ([OWN, OWN], 2),
        ([SHARED, "sh", "codex"], 2),
        ([SHARED, "claude"], 2),
        (["codex app-server", "codex"], 1),
        (["codex -c a=b app-server", "codex"], 1),
        ([OWN, "codex"], 1),
        (["codex app-server", "sh", "codex"], 2),
        (["codex exec", "codex"], 2),
        (["codex exec app-server", "codex"], 2),
        (["codex exec", "sh", SHARED, "codex"], 2),
    ],
)
def test_ancestry_walk_treats_a_server_and_only_its_own_terminal_as_one_agent(above, agents):
    walk = AncestorChain(tuple(AncestorProcess(tuple(line.split())) for line in above), complete=True)
    assert len(analyze_ancestry(walk, "").agents) == agents
