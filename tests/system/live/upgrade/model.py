"""Plays the model of every agent in the journey, from what is new in its conversation."""

import json
import re
import threading
from collections import defaultdict
from functools import partial

from tests.system.live.agent_setup import CALLS
from tests.system.live.work.office import read_news
from tests.system.live.work.test_sandboxes_live import run_in

REPORT = "The page is written"


class Model:
    """Does the task "Write the NAME page" once the test lets it, and reads mail as a notice tells it to."""

    def __init__(self, apis):
        self._apis = apis
        self.begun = set()
        self._may_finish = defaultdict(threading.Event)
        for agent, api in apis.items():
            api.choose_call = partial(self._choose_call, agent)
            api.replies = {' page"': f"SITREP: {REPORT}"}

    def let_finish(self, *pages):
        for page in pages:
            self._may_finish[page].set()

    def count(self, text):
        """Return how often a text stands in the conversation that has it most often."""
        requests = [request for api in self._apis.values() for request in api.requests if request.get("tools")]
        return max(json.dumps(request.get("messages") or request["input"]).count(text) for request in requests)

    def _choose_call(self, agent, turns):
        news = read_news(turns)
        if task := re.search(r'"Write the (\w+) page"', news):
            page = task[1]
            self.begun.add(page)
            self._may_finish[page].wait()
            return run_in(agent, f"echo {page} >>{page}.txt")
        if "make one" in news:
            return CALLS[agent]["make one"]
        if command := re.search(r"(?:\[sot-comm\]|New sot-comm mail)[^\"]*?[Rr]un (sot-tui poll|comm-poll\.sh)", news):
            return run_in(agent, command[1], outside=agent == "codex")
        return None
