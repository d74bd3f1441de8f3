import asyncio
from functools import partial

import pytest

from sot_tui.engine.jobs.runner import JobRunner


async def test_jobs_wait_in_order_for_a_full_lane_and_a_failure_frees_it():
    async def work(name):
        started.append(name)
        return await results[name]

    runner = JobRunner()
    started = []
    results = {name: asyncio.Future() for name in ("a1", "a2", "a3", "b1")}
    tasks = {name: runner.submit(name, partial(work, name), lane=name[0]) for name in results}
    results["b1"].set_result(7)
    assert (await tasks["b1"], started, runner.count("a"), "b1" in runner) == (7, ["a1", "b1"], 3, False)
    results["a1"].set_exception(KeyError())
    with pytest.raises(KeyError):
        await tasks["a1"]
    runner.cancel_all()
    await runner.wait_for_all()
    assert (started, runner.count("a")) == (["a1", "b1", "a2"], 0)
