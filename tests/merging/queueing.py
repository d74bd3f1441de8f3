"""Drives the engine's merge queue through a real daemon's socket, as a dashboard does."""

import json
import os

from tests.machine import until


def build_requests(machine, *names, into="", **choices):
    """Plan the merges of these agents, and return what confirming the plan would send."""
    until(lambda: set(names) <= set(_read_fleet_field(machine, "agents")))
    planned = machine.do("plan_merges", agents=names, into=into)
    assert not planned["fault"], planned
    choices = {"method": "merge", "removal_shown": True, **choices}
    return [{"shown": preview["shown"], "choices": choices} for preview in planned["previews"] if preview["shown"]]


def enqueue(machine, *names, **choices):
    batch = os.urandom(4).hex()
    outcome = machine.do("queue_merges", batch=batch, requests=build_requests(machine, *names, **choices))
    assert outcome["good"], outcome
    return batch


def _read_fleet_field(machine, name):
    reply = machine.ask("tui.state")
    return json.loads(reply["json"]).get(name, {}).get("put", {}) if "json" in reply else {}


def read_merges(machine):
    """Return the queue's entries as a newly opened dashboard gets them, in order."""
    return list(_read_fleet_field(machine, "merges").values())


def wait_for_batch(machine, batch):
    """Wait until every merge of a batch has finished, and return them by branch."""

    def finished():
        merges = {merge["branch"]: merge for merge in read_merges(machine) if merge["batch"] == batch}
        return all(merge["state"] not in {"waiting", "running"} for merge in merges.values()) and merges

    return until(finished, lambda: read_merges(machine))


def states(merges):
    return {branch.removeprefix("wt/"): merge["state"] for branch, merge in merges.items()}


def restart_after_kill(machine):
    machine.daemon.kill()
    machine.daemon.wait()
    machine.daemon = None
    machine.start()
