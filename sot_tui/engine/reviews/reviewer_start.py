"""Works out the program, arguments and environment that a reviewer would have if the user started it in the project."""

from collections.abc import Mapping

from sot_tui.agents import conversations, custom_agents
from sot_tui.agents.definition import expand_home
from sot_tui.agents.installed import find_installed_program
from sot_tui.base import processes
from sot_tui.base.errors import RefusedError
from sot_tui.engine.terminals.environment import agent_accounts, agent_environment, agent_shell
from sot_tui.git.project_environment import strip_other_project_variables
from sot_tui.spawn import start_defaults
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.terminals.row import Row
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.git.reviews.reviewer_run import ReviewTask


def plan_start(
    home: CommHome,
    task: ReviewTask,
    author: AgentView | None,
    row: Row | None,
    author_env: Mapping[str, str],
    sender_env: Mapping[str, str],
) -> tuple[ReviewTask, dict[str, str]]:
    """Add the program, arguments and folder to a review task, and return it with its environment.

    A reviewer of the author's kind runs as the author does, with the same account. Any other also gets `sender_env`,
    the environment of whoever asked for the review. This function blocks, and raises SotError.
    """
    definition = custom_agents.load_agent_definitions(home.disk, sender_env).tables[task.reviewer]
    runs_as_author = bool(author and author.kind == definition.key and author_env)
    environ = author_env if runs_as_author else {**author_env, **strip_other_project_variables(sender_env, task.folder)}
    cwd = row.cwd if row and row.cwd.startswith(f"{task.folder}/") else task.folder
    own_row = row if row and row.agent == definition.key else None
    shell = agent_shell.read_agent_shell(home, environ, cwd, definition.key, own_row.program if own_row else "")
    if shell.failure:
        raise RefusedError(f"the reviewer's account is not known. {shell.failure}")
    if shell.call.is_wrapped:
        raise RefusedError(
            f"your shell's {definition.program} runs through another program, so its account is not known"
        )
    environ = {
        name: value for name, value in shell.call.environ.items() if agent_environment.is_inherited_variable(name)
    }
    environ |= {name: expand_home(value, environ) for name, value in definition.environment}
    environ = agent_accounts.choose_account(definition, environ, own_row.account if own_row else "")
    session = author.session if author and runs_as_author else None
    if session and (session.account or definition.accounts):
        conversations.set_config_folder_variable(
            definition, environ, session.account or definition.default_folder(environ)
        )
    # Arguments with placeholders are meant for a terminal.
    has_placeholders = any("{" in word for word in definition.start)
    defined = () if has_placeholders else definition.start
    remembered = start_defaults.read_start_defaults(home, environ, task.folder).arguments.get(definition.key, ())
    chosen = own_row.arguments if own_row else remembered
    arguments = (*defined, *shell.call.arguments, *chosen)
    if session and session.pid and not own_row:  # the user typed it, so it has been through their alias
        arguments = tuple(processes.read_arguments_or_process_name(session.pid)[1:]) or arguments
    row_program = own_row.program if own_row else ""
    named = definition.replace(program=shell.call.program or row_program or definition.program)
    program = find_installed_program(named, environ) or find_installed_program(definition, sender_env)
    return task.replace(program=program, arguments=arguments, cwd=cwd), environ
