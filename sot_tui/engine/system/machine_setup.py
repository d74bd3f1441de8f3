"""Handlers of the commands behind the dashboard's two set-up dialogs: agents' hooks, and push notifications."""

from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.engine.client import (
    ApplyHookSetup,
    ApplyPushSetup,
    CommandOutcome,
    HookSetupPreview,
    PreviewHookSetup,
    PreviewPushSetup,
    PushSetupPreview,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.machines.caller_environments import CallerEnvironmentResolver
from sot_tui.hooks import disabled_hooks, install_targets
from sot_tui.hooks.install_targets import InstallTarget
from sot_tui.notify import settings
from sot_tui.setup import missing_steps, other_terminals
from sot_tui.setup.other_terminals import AgentSetupPlan, SetupComponent
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.notify import sample_push

_CHANGE_SUMMARIES = {
    SetupComponent.HOOKS: ("Hooks", "You can answer agents from here."),
    SetupComponent.SKILLS: ("Skills", "Agents learn to send messages."),
    SetupComponent.PLUGIN: ("Plugin", "Claude Code takes your prompts and reads messages without asking."),
    SetupComponent.STATUS_LINE: ("Status", "Claude Code shows its plan usage."),
    SetupComponent.EXTENSION: ("Add-on", "Copilot gets messages when idle."),
}
"""A short label and one sentence for each component. Together they must fit on a small screen."""
_SETTINGS_CHANGED = "The agents' settings have changed since you were asked, so nothing was set up. Please try again"


@command_handler(PreviewHookSetup, rescan=False)
async def _handle_preview_hook_setup(context: CommandContext, command: PreviewHookSetup) -> HookSetupPreview:
    environ = await context.get(CallerEnvironmentResolver).get_environment(context.origin, command.caller_pid)
    return await context.in_thread(_preview_hook_setup, context.home, environ)


@command_handler(ApplyHookSetup, rescan=False)
async def _handle_apply_hook_setup_command(context: CommandContext, command: ApplyHookSetup) -> CommandOutcome:
    environ = await context.get(CallerEnvironmentResolver).get_environment(context.origin, command.caller_pid)
    return await context.in_thread(_apply_hook_setup, context.home, environ, command)


@command_handler(PreviewPushSetup, rescan=False)
async def _handle_preview_push_setup(context: CommandContext, command: PreviewPushSetup) -> PushSetupPreview:
    environ = await context.get(CallerEnvironmentResolver).get_environment(context.origin, command.caller_pid)
    return await context.in_thread(_preview_push_setup, context.home, environ)


@command_handler(ApplyPushSetup, rescan=False)
async def _handle_apply_push_setup_command(context: CommandContext, command: ApplyPushSetup) -> CommandOutcome:
    environ = await context.get(CallerEnvironmentResolver).get_environment(context.origin, command.caller_pid)
    return await context.in_thread(_save_topic_and_send_test_push, context.home, environ, command)


def _format_agent_names(targets: list[InstallTarget]) -> str:
    return ", ".join(dict.fromkeys(target.definition.name for target in targets))


# -- hooks -------------------------------------------------------------------------------------------------------------


def _plan_hook_setup(home: CommHome, environ: Mapping[str, str]) -> AgentSetupPlan:
    return other_terminals.plan_setup(home, environ, notify=settings.read_push_target(home, environ) is not None)


def _preview_hook_setup(home: CommHome, environ: Mapping[str, str]) -> HookSetupPreview:
    plan = _plan_hook_setup(home, environ)
    if not plan.is_empty:
        return HookSetupPreview(_summarize_setup_plan(plan, environ), has_agents=True)
    has_agents = bool(install_targets.list_existing_targets(environ))
    return HookSetupPreview((), has_agents, plan.notes, ". ".join(plan.problems))


def _summarize_setup_plan(plan: AgentSetupPlan, environ: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    """Return a summary of the planned setup changes as (label, text) lines, for the confirmation dialog.

    The summary is kept short: for four agents it fits in 50 columns by 20 lines.
    """
    parts = {part for change in plan.changes for part in change.parts}
    user_home = paths.home_folder(environ)
    folders = ", ".join(paths.abbreviate_home(change.target.folder, user_home) for change in plan.changes)
    file_changes = []
    if folders:
        file_changes.append(f"Edits {folders}.")
    if plan.scripts:
        file_changes.append("Adds messaging scripts.")
    lines = (
        *(summary for part, summary in _CHANGE_SUMMARIES.items() if part in parts),
        ("Files", " ".join(file_changes)),
        ("Undo", "sot-tui setup --remove"),
    )
    return tuple(line for line in lines if line[1])


def _apply_hook_setup(home: CommHome, environ: Mapping[str, str], command: ApplyHookSetup) -> CommandOutcome:
    plan = _plan_hook_setup(home, environ)
    if _summarize_setup_plan(plan, environ) != command.confirmed:
        raise RefusedError(_SETTINGS_CHANGED)
    try:
        result = other_terminals.apply_setup_plan(home, environ, plan)
    except SotError as error:
        return CommandOutcome(succeeded=False, message=error.message)
    names = _format_agent_names([change.target for change in result.done])
    done = []
    if names:
        done.append(f"Setup done for {names}")
    elif not result.problems:
        done.append("Added the scripts")
    problems = (*plan.problems, *result.problems)
    messages = (*done, *problems, *result.next_steps, *plan.notes)
    return CommandOutcome(not problems, ". ".join(message.removesuffix(".") for message in messages))


# -- pushes ------------------------------------------------------------------------------------------------------------


def _find_accounts_without_push_hooks(home: CommHome, environ: Mapping[str, str]) -> list[InstallTarget]:
    targets = missing_steps.find_accounts_without_hooks(home, environ, notify=True)
    return [target for target in targets if target.definition.push_hooks]


def _preview_push_setup(home: CommHome, environ: Mapping[str, str]) -> PushSetupPreview:
    reason = missing_steps.explain_why_push_setup_has_no_effect(environ)
    if reason:
        return PushSetupPreview(unavailable=reason)
    return PushSetupPreview(
        settings.read_saved_topic(home, environ),
        paths.abbreviate_home(paths.ntfy_url_file_path(environ), paths.home_folder(environ)),
        _format_agent_names(_find_accounts_without_push_hooks(home, environ)),
    )


def _save_topic_and_send_test_push(
    home: CommHome, environ: Mapping[str, str], command: ApplyPushSetup
) -> CommandOutcome:
    reason = missing_steps.explain_why_push_setup_has_no_effect(environ)
    if reason:
        raise RefusedError(reason)
    if not missing_steps.is_ntfy_topic_url(command.address):
        raise RefusedError("That is not an address like https://server/topic")
    lacking = _find_accounts_without_push_hooks(home, environ)
    if _format_agent_names(lacking) != command.confirmed_agents:
        raise RefusedError(_SETTINGS_CHANGED)
    try:
        settings.save_topic(home, environ, command.address)
    except OSError as error:
        raise RefusedError(f"Could not save {paths.ntfy_url_file_path(environ)}: {error.strerror}") from error
    hooks_outcome = _install_push_hooks(home, lacking)
    sent, _, _ = sample_push.send_test_push(
        home, environ, settings.read_push_target(home, environ) or settings.PushTarget(command.address, "")
    )
    reason = sent.failure_description if sent.status or sent.user_fixable_failure_cause else "the server did not answer"
    summary = (
        "Notifications are on, and a test was sent"
        if sent.delivered
        else f"Saved, but {reason}. Set it up again to retry"
    )
    return CommandOutcome(
        sent.delivered and hooks_outcome.succeeded, ". ".join(filter(None, (summary, hooks_outcome.message)))
    )


def _install_push_hooks(home: CommHome, targets: list[InstallTarget]) -> CommandOutcome:
    installed = []
    errors = []
    for target in targets:
        try:
            install_targets.install_hooks_and_skills(home, target, notify=True)
        except SotError as error:
            errors.append(f"{target.definition.name}: {error.message}")
        else:
            installed.append(target)
            errors += [
                f"But {off.reason}; next: {off.fix}"
                for off in disabled_hooks.find_settings_that_disable_hooks(home, target.environ, target.definition)
            ]
    added = [f"Added hooks to {_format_agent_names(installed)}"] if installed else []
    steps = dict.fromkeys(
        step.removesuffix(".") for target in installed for step in install_targets.list_steps_after_install(target)
    )
    return CommandOutcome(not errors, ". ".join((*added, *errors, *steps)))
