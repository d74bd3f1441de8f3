"""Drives the engine's merge queue through a real daemon's socket, as a dashboard does."""

import json
import os
import shutil

from tests.support.approvals import approve_commands
from tests.support.polling import until


def wait_until_listed(machine, *names):
    until(lambda: set(names) <= set(_read_fleet_field(machine, "agents")))


def build_requests(machine, *names, into="", **choices):
    """Plan the merges of these agents, approve their commands, and return what confirming the plan would send."""
    wait_until_listed(machine, *names)
    planned = machine.run_engine_command("plan_merges", agents=names, into=into)
    assert not planned["fault"], planned
    for repository in {preview["shown"]["repository"] for preview in planned["previews"] if preview["shown"]}:
        approve_commands(repository)
    choices = {"method": "merge", "removal_shown": True, **choices}
    return [{"shown": preview["shown"], "choices": choices} for preview in planned["previews"] if preview["shown"]]


def enqueue(machine, *names, **choices):
    batch = os.urandom(4).hex()
    outcome = machine.run_engine_command(
        "queue_merges", batch=batch, requests=build_requests(machine, *names, **choices)
    )
    assert outcome["good"], outcome
    return batch


def _read_fleet_field(machine, name):
    reply = machine.ask("tui.state")
    return json.loads(reply["json"]).get(name, {}).get("put", {}) if "json" in reply else {}


def read_merges(machine):
    """Return the queue's entries as a newly opened dashboard gets them, in order."""
    return list(_read_fleet_field(machine, "merges").values())


def is_pending(merge):
    return merge["state"] in {"waiting", "running"}


def wait_for_batch(machine, batch):
    """Wait until every merge of a batch has finished, and return them by branch."""

    def finished():
        merges = {merge["branch"]: merge for merge in read_merges(machine) if merge["batch"] == batch}
        return not any(map(is_pending, merges.values())) and merges

    return until(finished, lambda: read_merges(machine))


def states(merges):
    return {branch.removeprefix("wt/"): merge["state"] for branch, merge in merges.items()}


def restart_after_kill(machine):
    machine.daemon.kill()
    machine.daemon.wait()
    machine.daemon = None
    machine.start()


class KillSwitch:
    """Starts a daemon whose git can kill it, and the merge worker too, right after a git command."""

    def __init__(self, project, machine, monkeypatch):
        self._machine = machine
        self._orders = project.box.comm.parent / "kill-orders"
        shim = f"""\
[ -e {self._orders} ] || exec {shutil.which("git")} "$@"
real_git() {{ {shutil.which("git")} "$@"; }}
real_git "$@"; code=$?
echo >>{self._orders}.count; eval "$(cat {self._orders} 2>&-)"; exit $code"""
        monkeypatch.setenv("PATH", project.wrap_git(shim))
        machine.start()

    def arm(self, condition, *, worker):
        """Kill once, when the shell condition first holds. `$count` is the number of git commands from now on."""
        orders = self._orders
        victims = f"{self._machine.daemon.pid} {'$PPID' * worker}"
        orders.with_suffix(".count").write_text("")
        orders.with_suffix(".new").write_text(
            f"count=$(wc -l <{orders}.count); if {condition} && rm {orders} 2>&-; then kill -9 {victims}; fi\n"
        )
        orders.with_suffix(".new").rename(orders)

    def run_batch(self, batch, requests):
        """Queue merges and wait until the daemon is killed or they have finished. Return whether it was killed."""

        def is_over():
            merges = [merge for merge in read_merges(self._machine) if merge["batch"] == batch]
            return self._machine.daemon.poll() is not None or (merges and not any(map(is_pending, merges)))

        self._machine.ask("tui.do", command="queue_merges", fields={"batch": batch, "requests": requests})
        until(is_over, lambda: read_merges(self._machine))
        was_killed = not self._orders.exists()
        self._orders.unlink(missing_ok=True)
        return was_killed
