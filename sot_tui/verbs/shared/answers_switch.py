"""`sot-tui notify answers`: turn answering from a phone on or off. Only the user can turn it on."""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base import typed_values
from sot_tui.base.errors import Exit, Misuse, Refused
from sot_tui.base.json_file import JsonFile
from sot_tui.comm.home import Home, home_here
from sot_tui.notify import decision_log, engine_pushes, settings
from sot_tui.notify.decide import INFO, Notice
from sot_tui.notify.phone import switch
from sot_tui.session import person
from sot_tui.verbs.shared.console import answer, tell
from sot_tui.wire.own_engine import OwnEngine

SHARE = "--share-login"
POWERS = """\
Whoever knows your push topic, or runs its server, can now read what your agents ask, commands included, and press \
the buttons: answer a question, or allow or deny a command, once and within {minutes} minutes. \
A command that is not known to be harmless takes a second tap.
They cannot type words of their own, choose "always allow", or allow a command that is marked risky. \
Whoever knows only the answer topic can answer nothing.{login}
To switch this off: sot-tui notify answers off"""
_LOGIN = "\nEach button contains your ntfy login, so they can use that too."
_DAEMON_SECS = 15.0


def main(argv: list[str]) -> int:
    """Change or print the setting. Raises Refused if it cannot be enabled, and Misuse for bad arguments."""
    home, share_login = home_here(), SHARE in argv
    enable = typed_values.truth(" ".join(arg for arg in argv if arg != SHARE))
    target = settings.target(home, os.environ)
    if (argv and enable is None) or (share_login and not enable):
        raise Misuse(f"notify answers takes on, off, or on {SHARE}")
    if enable:
        _switch_on(home, target, share_login=share_login)
    elif argv:
        with suppress(FileNotFoundError):
            home.disk.unlink(switch.file(os.environ))
    if switch.read(home, os.environ, target):
        answer("Answers from away are on." + " A test push was sent: tap its button." * bool(enable))
        if reason := _why_unheard(home, _DAEMON_SECS if enable else 0.0):
            tell(f"note: nothing listens for the buttons: {reason}")
    elif home.disk.exists(switch.file(os.environ)):
        answer("Answers from away were switched on, but not for this shell's push topic.")
    else:
        answer("Answers from away are off.")
    return Exit.OK


def _switch_on(home: Home, target: settings.Target | None, *, share_login: bool) -> None:
    from sot_tui.notify import sender  # noqa: PLC0415  (HTTP is slow to import)
    from sot_tui.notify.phone import envelope, listener, offers  # noqa: PLC0415  (as above)

    if reason := person.why_not(home, os.environ, home.procs.pid()):
        raise Refused(f"only a person may do this, and not this process: {reason}")
    if target is None:
        raise Refused("pushes are off or not set up: press P in the dashboard, or see sot-tui notify --help")
    host, base, code = settings.host(home), settings.state_base(os.environ), offers.new_code()
    setting = switch.Switch(
        switch.digest(target.url), switch.PREFIX + offers.new_code(), switch.digest(code), share_login
    )
    try:
        button_target = setting.for_buttons(target)
    except ValueError:
        raise Refused("the push topic's address is not valid") from None
    if not (read := listener.probe(setting.answers(target))).delivered:
        raise Refused(f"topics named {switch.PREFIX}* cannot be read ({sender.explain(read)}); nothing was changed")
    if not (sent := sender.Sender(button_target, host).send(Notice("test", "test", INFO))).delivered:
        advice = f"let everyone write to the topics {switch.PREFIX}*, or add {SHARE} to put your login into each button"
        if share_login or sent.cause != decision_log.NOT_AUTHORISED:
            raise Refused(f"a button could not post its answer ({sender.explain(sent)}); nothing was changed")
        raise Refused(f"a button could not post its answer ({sent.failure}); {advice}")
    warning = POWERS.format(minutes=offers.LIFE_SECS // 60, login=_LOGIN * share_login)
    notice = Notice(f"Answers from away · {host}", warning, INFO)
    button = envelope.Envelope(notice.title, button_target).header([("Try it", code)])
    sent = sender.Sender.sharing(home, base, target, host).send(notice, button)
    if not sent.delivered:
        raise Refused(f"the test push was not delivered ({sender.explain(sent)}); nothing was changed")
    JsonFile(home.disk, switch.file(os.environ)).write(setting._asdict())
    decision_log.append_own(home, base, engine_pushes.TEST, notice, sent)  # makes the daemon reload the setting
    answer(warning)


def _why_unheard(home: Home, seconds: float) -> str:
    engine, deadline = OwnEngine(home, os.environ), home.clock.monotonic() + seconds
    try:
        while (
            (status := engine.ask("tui.person"))["phone"] and not status["live"] and home.clock.monotonic() < deadline
        ):
            home.clock.sleep(0.2)
    except Refused as refused:
        return refused.sentence
    return "" if status["phone"] else "the daemon has another push topic, or none; sot-tui doctor says what to do"
