"""The `--attach` option of the commands that give a prompt or a task. Failures raise RefusedError."""

import os

from sot_tui.agents import catalog
from sot_tui.agents.prompts import syntax
from sot_tui.agents.prompts.attachments import AttachmentStore
from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines import remote_agents
from sot_tui.cli.shared.console import print_stderr
from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.comm.home import get_current_comm_home
lazy from sot_tui.base.options import ParsedArgs
lazy from sot_tui.client.blocking import BlockingClient
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.command_types.prompts import CheckAttachments, PromptTarget, UploadAttachment

ATTACH = "--attach"


def append_attachments(text: str, args: ParsedArgs) -> str:
    """Copy the files of `--attach`, and return the text with their tags."""
    tags = [_open_store().add_file(path).tag for option, path in args.options if option == ATTACH]
    return " ".join(filter(None, (text, *tags)))


def read_task(args: ParsedArgs, machine: RemoteMachine | None = None) -> str:
    """Return the text of `--task` with its attachments, which are then on the agent's machine."""
    home = get_current_comm_home()
    values = args.values_by_option_name
    task = values.get("--task", "")
    agent = values.get("--agent", catalog.DEFAULT.key)
    if ATTACH not in values:
        return task
    if not task.strip() or "--endpoint" in values:
        raise UsageError(f"{ATTACH} needs --task, and does not work with --endpoint")
    tags = append_attachments("", args)
    if machine:
        with remote_agents.open_remote_daemon_session(home, machine) as session:
            upload_attachments(session, tags, agent=agent)
    else:
        upload_attachments(LocalEngineClient(home, os.environ), tags, agent=agent)
    return f"{task} {tags}"


def upload_attachments(engine: BlockingClient, text: str, **target: str) -> bool:
    """Give the engine the copies that it lacks, and return whether to ask it to attach. `target` is a `PromptTarget`.

    An attachment that the agent cannot take is refused. A mention only gets a note, since it is also a word.
    """
    if not syntax.find_references(text):
        return syntax.has_quotation(text)  # which would otherwise be taken for somebody else's words
    try:
        report = engine.run(CheckAttachments(PromptTarget(**target), text))
    except RefusedError as refused:
        if syntax.list_attachments(text):
            raise
        print_stderr(f"note: mentioned files are not attached: {sanitize_line(refused.message)}")
        return False
    if report.as_paths:
        raise RefusedError(f"{report.message}. Nothing was sent; name the file in the text instead")
    if report.message:
        print_stderr(f"note: {sanitize_line(report.message)}")
    for part in _open_store().split_for_upload(text, report.missing):
        engine.run(UploadAttachment(part))
    return True


def _open_store() -> AttachmentStore:
    return AttachmentStore(get_current_comm_home().disk, os.environ)
