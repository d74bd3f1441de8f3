"""Random orders of pushes, taps, replays, crashes and time: the book of buttons against a model."""

import json
import random
from collections import Counter

import pytest

from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.notify.phone import button_registry
from sot_tui.notify.phone.switch import hash_secret

pytestmark = pytest.mark.daemon


class World:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.now = 0
        self.book = button_registry.PushedButtonRegistry(button_registry.StoredButtons())
        self.waiting = set()
        self.pushes = []
        self.topic = []
        self.given = []
        self.expected = []
        self.judged = 0
        self.spent = set()
        self.save()

    def save(self):
        self.disk = json.dumps(encode_value(self.book.to_stored("")))

    def restart(self):
        self.book = button_registry.PushedButtonRegistry(
            decode_stored(button_registry.StoredButtons, json.loads(self.disk))
        )

    def ask(self):
        self.waiting.add(self.random.choice("abc"))  # the same need may come back, as after a refusal

    def answer_at_desk(self):
        self.waiting.discard(self.random.choice("abc"))

    def pass_time(self):
        self.now += self.random.choice((1, 450, 901))

    def push(self, fates=("sent", "sent", "refused", "crashed")):
        for need in sorted(self.waiting - self.book.get_already_pushed_request_keys()):
            (offer, codes) = self.book.register_push_and_button_codes(need, need, (1, 2), self.now)
            fate = self.random.choice(fates)
            self.save()
            if fate != "refused":
                self.pushes.append((need, self.now, *codes))
            offer.stands = fate != "refused"
            self.restart() if fate == "crashed" else self.save()

    def tap(self):
        if self.pushes:
            self.topic.append(self.random.choice(self.random.choice(self.pushes[-4:])[2:]))

    def forge(self):
        self.topic.append(
            self.random.choice([button_registry.generate_secret_button_code(), "1", *map(hash_secret, self.topic)])
        )

    def judge(self, code):
        for push in [one for one in self.pushes if code in one[2:] and one not in self.spent]:
            self.spent.add(push)
            if push[0] in self.waiting and self.now - push[1] <= 900:
                self.spent |= {one for one in self.pushes if one[0] == push[0]}
                self.expected.append((push[0], push.index(code) - 1))

    def listen(self):
        for at in range(self.random.choice((0, self.judged)), len(self.topic)):
            code = self.topic[at]
            is_new = at == self.judged
            notes = len(self.book.notes)
            if is_new:
                self.judge(code)
                self.judged += 1
            if offer := self.book.find_push_for_button_tap(str(at), code):
                assert is_new
                late = self.book.accept_button_tap(offer, str(at), self.waiting, self.now)
                crashes = self.random.random() < 0.2
                self.save()
                if not late:
                    self.given.append((offer.need, offer.answers[hash_secret(code)]))
                    self.waiting -= set() if crashes else {offer.need}
                    self.restart() if crashes else self.book.mark_button_tap_handled(offer, "")
                    self.save()
                assert len(self.book.notes) == notes + bool(late or crashes)


@pytest.mark.parametrize("orders", [100, pytest.param(10_000, marks=[pytest.mark.torture, pytest.mark.timeout(900)])])
def test_buttons_match_the_model_for_any_order_of_events_and_leave_no_need_open(orders):
    steps = ("ask", "push", "tap", "listen") * 2 + ("answer_at_desk", "pass_time", "forge", "restart")
    seen = Counter()
    for seed in range(orders):
        world = World(seed)
        for step in (*world.random.choices(steps, k=40), "restart", "listen"):
            getattr(world, step)()
        world.push(["sent"])
        assert world.given == world.expected, seed
        assert world.waiting <= {one[0] for one in world.pushes if one not in world.spent}, seed
        seen.update(words for _, words in world.book.notes)
    assert seen.keys() == {
        button_registry.USED,
        button_registry.GONE,
        button_registry.EXPIRED,
        button_registry.INTERRUPTED,
    }
