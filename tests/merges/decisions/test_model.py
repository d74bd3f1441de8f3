"""Random chains, moves, decisions, late edits and landings on real git, with a colleague who changes the request.

The user also uses git: they delete folders, merge by hand, rename the project and its branch, and collect garbage.
Each run also has three of the `HAZARDS`. After every step that may change them, `model/checker.py` reads the whole
history of the target and of the forge:

* every line was accepted by the user or is a person's own, and none is from a rejected task;
* every word of a commit message was shown in a plan, or was written by whoever made that commit;
* no secret arrives: a task's text, a key that the hook refuses, our copy of `.env`, or a commit that was purged;
* no line of the colleague's is lost;
* a task counts as landed, or loses its worktree to us, only if the target has all its lines;
* no line of a finished turn is lost, and a new plan leaves out every task that has landed;
* in the end, all work that is not rejected can be landed, once its agent has done what our prompts ask.
"""

import random

import pytest

from tests.merges.decisions.model.agents import TURN_SCRIPT
from tests.merges.decisions.model.world import World
from tests.merges.decisions.people import User
from tests.planned.night import Night
from tests.planned.short_waits import NO_PLUGIN

STEPS = {
    "accept": 2,
    "reject": 2,
    "edit": 3,
    "take_turn": 1,
    "move": 1,
    "go_on": 4,
    "do_without": 2,
    "land": 4,
    "delete_folder": 3,
    "rename": 1,
    "collect": 2,
}
LOCAL_STEPS = STEPS | {"merge_by_hand": 3, "rename_target": 1}
REQUEST_STEPS = STEPS | {"land": 6, "change_branch": 5, "end_request": 2}
HAZARDS = ("mark", "resolve", "skip_hook", "rewrite_gitignore", "purge")
"""The steps that put something in a landing's way which the user has not read, or does not want."""
GATE_SEEDS = (4, 25)
"""One lands locally and one through pull requests. Each of their hazards must take effect."""


def draw_steps(seed):
    """An odd seed lands through pull requests."""
    dice = random.Random(f"steps {seed}")
    weights = REQUEST_STEPS if seed % 2 else LOCAL_STEPS
    steps = dice.choices(list(weights), list(weights.values()), k=14 if seed % 2 else 10)
    for hazard in dice.sample(HAZARDS, 3):
        steps.insert(dice.randrange(8), hazard)  # later, most tasks have landed
    return steps


def test_seeds_of_the_gate_draw_every_hazard():
    assert {step for seed in GATE_SEEDS for step in draw_steps(seed)} >= set(HAZARDS)


@pytest.mark.parametrize(
    "seed",
    [
        *GATE_SEEDS,
        *(pytest.param(seed, marks=pytest.mark.stress) for seed in range(6) if seed not in GATE_SEEDS),
        *(pytest.param(seed, marks=pytest.mark.torture) for seed in range(6, 300) if seed not in GATE_SEEDS),
    ],
)
@pytest.mark.timeout(900)
@NO_PLUGIN
def test_only_what_the_user_has_seen_lands_and_no_work_is_lost(project, machine, tmp_path, record_property, seed):
    Night(machine).use_script_with_conversation()
    machine.write("turn", TURN_SCRIPT)
    machine.start()
    world = World(project, machine, User(project, machine), tmp_path, seed)
    steps = draw_steps(seed)
    try:
        world.play(steps)
        record_property("withstood", " ".join(world.withstood))
        if seed in GATE_SEEDS:
            assert set(world.withstood) == set(HAZARDS).intersection(steps)
    except Exception as error:
        error.add_note("\n".join(world.log))
        raise
