"""`sot-tui notify answers`: turn answering from a phone on or off. Only the user can turn it on."""

import os
from contextlib import suppress

from sot_tui.base import user_input
from sot_tui.base.errors import ExitCode, RefusedError, UsageError
from sot_tui.base.json_file import JsonFile
from sot_tui.cli.shared.console import print_result, print_stderr
from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.identity import user_check
from sot_tui.notify import decision_log, engine_pushes, settings
from sot_tui.notify.decide import INFO, PushNotification
from sot_tui.notify.phone import switch
lazy from sot_tui.base.json_values import encode_value
lazy from sot_tui.notify import sender
lazy from sot_tui.notify.phone import button_registry, buttons, listener

SHARE_LOGIN = "--share-login"
SECURITY_WARNING = """\
Whoever knows your push topic, or runs its server, can now read what your agents ask, commands included, and press \
the buttons: answer a question, or allow or deny a command, once and within {minutes} minutes. \
A command that is not known to be harmless takes a second tap.
They cannot type words of their own, choose "always allow", or allow a command that is marked risky. \
Whoever knows only the answer topic can answer nothing.{login}
To switch this off: sot-tui notify answers off"""
_LOGIN_WARNING = "\nEach button contains your ntfy login, so they can use that too."
_DAEMON_SECS = 15.0


def main(argv: list[str]) -> int:
    """Run `sot-tui notify answers`: turn answering from a phone on or off, or print whether it is on.

    Raises RefusedError if it cannot be turned on, and UsageError for bad arguments.
    """
    home = get_current_comm_home()
    share_login = SHARE_LOGIN in argv
    enable = user_input.parse_bool(" ".join(arg for arg in argv if arg != SHARE_LOGIN))
    target = settings.read_push_target(home, os.environ)
    has_unknown_word = bool(argv) and enable is None
    if has_unknown_word or (share_login and not enable):
        raise UsageError(f"notify answers takes on, off, or on {SHARE_LOGIN}")
    if enable:
        _enable_phone_answers(home, target, share_login=share_login)
    elif argv:
        with suppress(FileNotFoundError):
            home.disk.unlink(switch.get_phone_answer_settings_path(os.environ))
    if switch.read_phone_answer_settings(home, os.environ, target):
        hint = " A test notification was sent: tap its button." if enable else ""
        print_result(f"Answers from away are on.{hint}")
        reason = _wait_for_phone_answer_listener(home, _DAEMON_SECS if enable else 0.0)
        if reason:
            print_stderr(f"note: nothing listens for the buttons: {reason}")
    elif home.disk.exists(switch.get_phone_answer_settings_path(os.environ)):
        print_result("Answers from away were switched on, but not for this shell's push topic.")
    else:
        print_result("Answers from away are off.")
    return ExitCode.OK


def _enable_phone_answers(home: CommHome, target: settings.PushTarget | None, *, share_login: bool) -> None:
    reason = user_check.explain_why_caller_is_not_user(home, os.environ, home.procs.pid())
    if reason:
        raise RefusedError(f"only a person may do this, and not this process: {reason}")
    if target is None:
        raise RefusedError(
            "notifications are off or not set up: press P in the dashboard, or see sot-tui notify --help"
        )
    host = settings.short_host_name(home)
    base = settings.notify_state_dir(os.environ)
    code = button_registry.generate_secret_button_code()
    setting = switch.PhoneAnswerSettings(
        switch.hash_secret(target.url),
        switch.ANSWER_TOPIC_PREFIX + button_registry.generate_secret_button_code(),
        switch.hash_secret(code),
        share_login,
    )
    try:
        button_target = setting.build_ntfy_topic_for_push_buttons(target)
    except ValueError:
        raise RefusedError(
            "the push topic's address is not valid. Press P in the dashboard, or correct STEWARD_NTFY_URL"
        ) from None
    read = listener.check_topic_is_readable(setting.build_ntfy_topic_for_answers(target))
    if not read.delivered:
        raise RefusedError(
            f"topics named {switch.ANSWER_TOPIC_PREFIX}* cannot be "
            f"read ({sender.explain_send_failure(read)}); nothing was changed"
        )
    sent = sender.PushSender(button_target, host).send(PushNotification("test", "test", INFO))
    if not sent.delivered:
        advice = (
            f"let everyone write to the topics {switch.ANSWER_TOPIC_PREFIX}*, "
            f"or add {SHARE_LOGIN} to put your login into each button"
        )
        if share_login or sent.user_fixable_failure_cause != decision_log.NOT_AUTHORISED:
            raise RefusedError(
                f"a button could not post its answer ({sender.explain_send_failure(sent)}); nothing was changed"
            )
        raise RefusedError(f"a button could not post its answer ({sent.failure_description}); {advice}")
    login_warning = _LOGIN_WARNING if share_login else ""
    warning = SECURITY_WARNING.format(minutes=button_registry.BUTTON_TTL_SECS // 60, login=login_warning)
    notice = PushNotification(f"Answers from away · {host}", warning, INFO)
    button = buttons.PushTitleAndReplyTopic(notice.title, button_target).build_ntfy_actions_header([("Try it", code)])
    sent = sender.PushSender.with_shared_rate_limit(home, base, target, host).send(notice, button)
    if not sent.delivered:
        raise RefusedError(
            f"the test notification was not delivered ({sender.explain_send_failure(sent)}); nothing was changed"
        )
    JsonFile(home.disk, switch.get_phone_answer_settings_path(os.environ)).write(encode_value(setting))
    # A new entry in this log makes the daemon reload the setting.
    decision_log.log_engine_push_result(home, base, engine_pushes.TEST, notice, sent)
    print_result(warning)


def _wait_for_phone_answer_listener(home: CommHome, seconds: float) -> str:
    """Wait until the daemon listens for the buttons. Return why it never will, or ""."""
    engine = LocalEngineClient(home, os.environ)
    deadline = home.clock.monotonic() + seconds
    try:
        status = engine.send_request("tui.person")
        while status["phone"] and not status["live"] and home.clock.monotonic() < deadline:
            home.clock.sleep(0.2)
            status = engine.send_request("tui.person")
    except RefusedError as refused:
        return refused.message
    if status["phone"]:
        return ""
    return "the background service has another ntfy topic, or none; sot-tui doctor says what to do"
