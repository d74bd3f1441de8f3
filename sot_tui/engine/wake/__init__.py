"""Tells agents that they have mail.

A *notice* is a fixed sentence that asks an agent to poll its inbox. It contains no part of a message, and reaches the
agent in one of three ways:

* Its own hooks print it, after a tool call (`hooks/mail_notice.py`) or as its turn ends (`hooks/turn_end.py`).
* The engine types it into an idle agent's terminal, which the protocol calls a *wake*. The top-level `wake/` decides
  from the screen what may be typed, and `typed_notices.py` types it.
* The engine uses a *channel* that the agent offers (`channel_notices.py`). It touches the agent's signal file
  (`agents/channels/signal_files.py`), which runs a hook, or sends the notice to the agent's server or queue. A server
  also takes a notice during a turn (`turn_notices.py`).

`fleet/notice_policy.py` chooses between typing and a channel, and `admission.py` says whether mail may start a turn
now. Several of these ways can be open at once, so each first *claims* the unread mail (`comm/notice_claims.py`), and
only the one that gets the claim gives the notice.

`stalls.py` tells the user of mail that stays unread. docs/internals/notices.md has the rules and their reasons.
"""
