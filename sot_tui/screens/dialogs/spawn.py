"""The "Start an agent" dialog: a task, plus folder, agent, arguments, worktree and name, all with defaults.

An error is shown in the form and focuses the field that caused it. The form's values survive closing the dialog. Folder
names are completed from disk in a thread; until the user types one, recent projects are suggested. A worktree is
created only if the form showed that choice. The engine queues the task as the agent's first prompt.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.widgets import Button, Input, TextArea

from sot_tui.agents import catalog
from sot_tui.engine.client import CreateRow, Folders, ListFolders
from sot_tui.fleet import state as rules
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.dialogs.spawn_form import HERE, TAKEN, WORKTREE, Form, Missing, full_path, refusal
from sot_tui.screens.messages.compose import Writing
from sot_tui.screens.widgets.field import Field
from sot_tui.screens.widgets.lines import Lines, Piece
from sot_tui.screens.widgets.radio_choice import Option, Pick
from sot_tui.screens.widgets.status_lines import KeyLine
from sot_tui.screens.widgets.suggestions import Completion
from sot_tui.work.worktrees import BRANCHES

if TYPE_CHECKING:
    from textual.app import ComposeResult
    from textual.widget import Widget

    from sot_tui.screens.desk import Desk

AGENTS = (
    *(Option(table.key, table.name) for table in (*catalog.IN_CONTRACT, catalog.SHELL)),
    Option("command", "a command"),
)
"""The programs that are always offered. Other agents are added if they are installed."""
_KNOWN_LINES = 6
_LOW_KNOWN_LINES = 3
"""Maximum number of visible suggestions, in a normal window and in a short one."""
_FIELDS = ("folder", "account", "command", "arguments", "branch", "name")
_ORDER = ("folder", "task", "agent", "account", "command", "arguments", "where", "branch", "name")
_WHERES = (Option(HERE, "this folder"), Option(WORKTREE, "a new worktree"))


def _line(name: str, *widgets: Widget, label: bool = True) -> Horizontal:
    label_widget = show.Words(Content(name.capitalize() if label else ""), classes="spawn-label")
    return Horizontal(label_widget, *widgets, classes="spawn-line", id=f"spawn-{name}-line")


class SpawnScreen(Dialog[str]):
    """The form for starting an agent. Returns the new row's id, or an empty string if it is closed."""

    WHERE = Where.SPAWN
    AUTO_FOCUS = ""

    def __init__(self, desk: Desk, folder: str, size: tuple[int, int]) -> None:
        super().__init__(desk)
        self._form = desk.form = desk.form or Form()
        self._form.prefill(folder)
        self._terminal = size
        self._folders = Folders()
        self._listed: str | None = None
        """The value of the folder field for which `_folders` was fetched."""
        self._shown_arguments = self._form.arguments(self._folders)
        self._starting = False
        self._fault = ""

    def compose(self) -> ComposeResult:
        form = self._form
        with Vertical(id="spawn"):
            yield show.Words(Content.styled("Start an agent", "b"), id="spawn-title")
            yield _line("folder", Field(form.folder, "/ or ~ …", id="spawn-folder", compact=True))
            yield _line("known", Lines(self._paint_known, id="spawn-known"), label=False)
            yield Writing(form.task, id="spawn-task", show_line_numbers=False)
            yield _line("agent", Pick(AGENTS, form.agent, self._agent_chosen, self._go_on, id="spawn-agent"))
            yield _line("account", Field(form.account, "default", id="spawn-account", compact=True))
            yield _line("accounts", Lines(self._paint_known, id="spawn-accounts"), label=False)
            yield _line("command", Field(form.command, "A program and its arguments", id="spawn-command", compact=True))
            extra = self._shown_arguments
            yield _line("arguments", Field(extra, "Optional, such as --model NAME", id="spawn-arguments", compact=True))
            yield _line("where", Pick(_WHERES, HERE, self._where_chosen, self._go_on, id="spawn-where"))
            prefix = show.Words(Content(BRANCHES), id="spawn-prefix")
            yield _line("branch", prefix, Field(form.branch, id="spawn-branch", compact=True))
            yield _line("name", Field(form.name, "Optional; only you see it", id="spawn-name", compact=True))
            yield show.Words(id="spawn-result")
            with Horizontal(id="spawn-buttons"):
                yield Button(Content("Start"), id="spawn-start", variant="primary", compact=True)
                yield Button(Content("Close"), id="spawn-close", compact=True)
            yield KeyLine(Where.SPAWN)

    def on_mount(self) -> None:
        """Restore the form's previous values, and focus the task field."""
        for name in _FIELDS:
            field = self.piece(f"spawn-{name}", Field)
            field.keys, field.ending = frozenset({"tab", "enter"}), self._next_field
        folder = self.piece("spawn-folder", Field)
        folder.keys, folder.ending = frozenset({"tab", "enter", "up", "down"}), self._listed_key
        account = self.piece("spawn-account", Field)
        account.keys, account.ending = folder.keys, self._listed_key
        self._known_folders = Completion(
            folder, self.piece("spawn-known", Lines), self._folder_taken, self.piece("spawn-known-line", Horizontal)
        )
        self._known_accounts = Completion(
            account,
            self.piece("spawn-accounts", Lines),
            self._account_taken,
            self.piece("spawn-accounts-line", Horizontal),
        )
        task = self.piece("spawn-task", Writing)
        task.border_title = Content("Task (optional)")
        task.move_cursor(task.document.end)
        self.set_focus(task)
        folder.select_all()
        self._show_fields()
        self._show_result()
        self._list(folder.value)

    def on_resize(self) -> None:
        self._show_known()

    # -- folder --------------------------------------------------------------------------------------------------------

    @work(group="folders", exclusive=True, exit_on_error=False)
    async def _list(self, typed: str) -> None:
        await self._read_folders(typed)

    async def _read_folders(self, typed: str) -> None:
        folders = await self.desk.client.do(ListFolders(full_path(typed)))
        if self.is_open and typed == self.piece("spawn-folder", Field).value:
            self._folders, self._listed = folders, typed
            self.piece("spawn-agent", Pick).add(Option(*agent) for agent in self._folders.agents)
            self._form.propose_agent(folders)
            self.piece("spawn-agent", Pick).preset(self._form.agent)
            self._show_arguments()
            self._show_fields()
            self._show_known()

    def _known(self) -> tuple[str, ...]:
        """Return the completions for the folder field, or the recent projects if the user has not edited it."""
        typed = self.piece("spawn-folder", Field).value.strip()
        matches = self._folders.names
        if typed in {"", self._form.prefilled}:
            matches = tuple(dict.fromkeys(filter(None, (typed, *self._folders.recent))))
        return () if matches == (typed.rstrip("/"),) else matches

    def _show_known(self) -> None:
        if not self.is_open:
            return
        max_lines = _LOW_KNOWN_LINES if self.app.size.height < 30 else _KNOWN_LINES
        self._known_folders.show(self._known(), max_lines)
        self._known_accounts.show(self._accounts(), max_lines)
        self._show_result()

    def _paint_known(self, folder: str, width: int, selected: bool) -> tuple[Piece, ...]:
        text = show.plain(folder)
        if show.width(text) > width - 3:  # truncate the start: paths differ at the end
            while show.width(text) > width - 4:
                text = text[1:]
            text = show.ELLIPSIS + text
        return (
            Piece("▌ " if selected else "  ", "bar"),
            Piece(show.fit(text, width - 3), "strong" if selected else ""),
        )

    def _listed_key(self, key: str) -> bool:
        """Handle Up, Down, Tab and Enter in a field that has suggestions."""
        match key:
            case "up":
                self.action_known_up()
            case "down":
                self.action_known_down()
            case "tab":
                self.action_complete()
            case _:
                if self._form.folder.strip() in {"", self._form.prefilled} and not self._keeps_folder():
                    self._known_folders.take()
                self._go_on()
        return True

    def _keeps_folder(self) -> bool:
        """Return whether the folder field has focus and is still prefilled, with no other suggestion selected."""
        field, marked = self.piece("spawn-folder", Field), self.piece("spawn-known", Lines).selected
        is_first = marked == field.value or self._listed != field.value
        return field.has_focus and field.value == self._form.prefilled and is_first

    @property
    def _completion(self) -> Completion:
        """The account suggestions if the account field has focus, otherwise the folder suggestions."""
        return self._known_accounts if self.piece("spawn-account", Field).has_focus else self._known_folders

    def action_known_up(self) -> None:
        self._completion.up()

    def action_known_down(self) -> None:
        self._completion.down()

    @work(group=OPENING, exit_on_error=False)
    async def action_complete(self) -> None:
        """Accept the selected suggestion once the list has loaded or, if there is none, move to the next field."""
        folder, keeps = self.piece("spawn-folder", Field), self._keeps_folder()
        if not keeps and self.focused is folder and self._listed != (typed := folder.value):
            await self._read_folders(typed)
            if not self.is_open or folder.value != typed:
                return
        if keeps or not self._completion.take():
            self._go_on()

    def _folder_taken(self, folder: str) -> str:
        """Accept a folder suggestion, adding a trailing slash so that completion continues inside it."""
        self._form.folder = folder.rstrip("/") + "/"
        return self._form.folder

    @on(Lines.Clicked, "#spawn-known")
    def _known_clicked(self) -> None:
        self._known_folders.take_clicked()

    # -- account -------------------------------------------------------------------------------------------------------

    def _accounts(self) -> list[str]:
        """Return the account names that start with the typed text."""
        typed = self.piece("spawn-account", Field).value.strip()
        matches = [name for name in self._folders.accounts if name.startswith(typed)]
        return [] if matches == [typed] else matches

    def _account_taken(self, account: str) -> str:
        self._form.account = account
        return account

    @on(Lines.Clicked, "#spawn-accounts")
    def _account_clicked(self) -> None:
        self._known_accounts.take_clicked()

    @on(Input.Changed, "#spawn-folder")
    def _folder_changed(self, event: Input.Changed) -> None:
        if event.value != self._form.folder:
            self._form.folder = event.value
            self._say_fault("")
        self._show_fields()
        self._list(event.value)

    def on_descendant_focus(self) -> None:
        """Update the suggestions, and highlight the label of the focused field."""
        self._show_known()
        for line in self.query(".spawn-line"):
            has_focus = self.focused is not None and self.focused in line.children
            line.query_one(".spawn-label").set_class(has_focus, "here")

    # -- other fields --------------------------------------------------------------------------------------------------

    def _next_field(self, key: str) -> bool:
        del key
        self._go_on()
        return True

    def _go_on(self) -> None:
        """Focus the next visible field, including one that has only just been revealed."""
        shown = (name for name in _ORDER if name == "task" or self.piece(f"spawn-{name}-line", Horizontal).display)
        order = [f"spawn-{name}" for name in shown]
        index = order.index(self.focused.id) if self.focused is not None and self.focused.id in order else -1
        if index + 1 < len(order):
            self.set_focus(self.query_one(f"#{order[index + 1]}"))
        else:
            self.focus_next()

    def _agent_chosen(self, agent: str) -> None:
        self._form.agent, self._form.chose_agent = agent, True
        self._show_arguments()
        self._say_fault("")
        self._show_fields()

    def _show_arguments(self) -> None:
        field, text = self.piece("spawn-arguments", Field), self._form.arguments(self._folders)
        if field.value == self._shown_arguments != text or not field.has_focus:
            with field.prevent(Input.Changed):
                field.value = text
        self._shown_arguments = text

    @on(Input.Changed, "#spawn-arguments")
    def _arguments_changed(self, event: Input.Changed) -> None:
        if event.value != self._shown_arguments:
            self._form.typed_arguments[self._form.agent] = self._shown_arguments = event.value

    def _where_chosen(self, where: str) -> None:
        self._form.where = where
        self._show_fields()
        self._say_fault("")

    def _taken_by(self) -> str:
        """Return the name of the agent already working in the typed folder, or "".

        When starting a shell or a command, only the dashboard's own rows count as a conflict.
        """
        fleet, project = self.desk.fleet, self._folders.project
        for line in self.desk.glance.lines.values() if project and self._listed == self._form.folder else ():
            if row := rules.row_of(fleet, line.one):
                root = "" if row.beside or rules.end_of(row) else row.root
            else:
                has_ended = (link := fleet.links.get(line.one.handle)) is not None and link.gone
                counts = self._form.is_agent and line.one.handle != fleet.operator and not has_ended
                root = line.one.root if counts and rules.is_here(fleet, line.one) else ""
            if root == project:
                return line.name
        return ""

    def _show_fields(self) -> None:
        """Show the fields that apply to the chosen agent. The account field appears only if there is a choice."""
        chooses = len(self._folders.accounts) > 1 or bool(self._form.account)
        self.piece("spawn-account-line", Horizontal).display = (
            bool(catalog.table_of(self._form.agent).accounts) and chooses
        )
        self.piece("spawn-command-line", Horizontal).display = self._form.agent == "command"
        self.piece("spawn-arguments-line", Horizontal).display = self._form.is_agent
        if self._starting:  # otherwise the new agent itself would count as occupying the folder
            return
        where = self._form.where or (WORKTREE if self._folders.in_git and self._taken_by() else HERE)
        self.piece("spawn-where", Pick).preset(where)
        self.piece("spawn-branch-line", Horizontal).display = where == WORKTREE
        self.piece("spawn-branch", Field).placeholder = self._form.proposed_branch(self.desk.fleet)

    @on(Input.Changed, "#spawn-name")
    def _name_changed(self, event: Input.Changed) -> None:
        self._form.name = event.value
        self._show_fields()

    @on(Input.Changed, "#spawn-branch")
    def _branch_changed(self, event: Input.Changed) -> None:
        self._form.branch = event.value

    @on(Input.Changed, "#spawn-account")
    def _account_changed(self, event: Input.Changed) -> None:
        self._form.account = event.value
        self._show_known()

    @on(Input.Changed, "#spawn-command")
    def _command_changed(self, event: Input.Changed) -> None:
        self._form.command = event.value

    @on(TextArea.Changed, "#spawn-task")
    def _task_changed(self, event: TextArea.Changed) -> None:
        self._form.task = event.text_area.text
        self._show_fields()

    # -- starting ------------------------------------------------------------------------------------------------------

    def _say_fault(self, error: str) -> None:
        self._fault = error
        self._show_result()

    def _refuse(self, message: str, field: str) -> None:
        """Show why the agent was not started, and focus the field that caused the error."""
        self._say_fault(message)
        if field:
            self.set_focus(self.query_one(f"#spawn-{field}"))

    def _show_result(self) -> None:
        result = self.piece("spawn-result", show.Words)
        listing = self._folders.fault if self.piece("spawn-folder", Field).has_focus else ""
        if name := self._taken_by():
            listing = f"This folder is in use by {name}"
        result.display = self._starting or bool(self._fault or listing)
        if self._starting:
            result.say(Content.styled("Starting …", "$faint"))
        elif self._fault:
            result.say(show.words(self._fault, "b $error"))
        else:
            result.say(show.words(listing, "$second"))

    @on(Button.Pressed, "#spawn-start")
    async def _start_pressed(self) -> None:
        await self.action_act("start")

    @on(Button.Pressed, "#spawn-close")
    def action_back(self) -> None:
        """Close the dialog. The form's values are kept for next time."""
        self.dismiss("")

    def action_start(self) -> None:
        if self._starting:
            return
        where = self.piece("spawn-where", Pick).chosen
        if self._listed != self._form.folder and self._form.folder.strip():
            self._start_when_listed(where)
        else:
            self._start_now(where)

    @work(group=OPENING, exit_on_error=False)
    async def _start_when_listed(self, where: str) -> None:
        """Load the project's default agent and arguments, then start. `where` is the choice shown at the key press."""
        typed = self._form.folder
        await self._read_folders(typed)
        if self.is_open and not self._starting and self._listed == typed:
            self._start_now(where)

    def _start_now(self, where: str) -> None:
        request = self._form.wish(self._folders)
        if isinstance(request, Missing):
            self._refuse(request.words, request.field)
            return
        if where == WORKTREE:
            if self._listed == self._form.folder and self._folders.project and not self._folders.in_git:
                self._refuse("A worktree needs a git repository, and this folder is not in one", "where")
                return
            branch = "-".join(self._form.branch.split()).removeprefix(BRANCHES)
            request = replace(request, worktree=branch or self.piece("spawn-branch", Field).placeholder)
        self._starting = True
        self._say_fault("")
        # The app owns the worker, so that the new agent still gets its name if this dialog is closed.
        self.app.run_worker(self._start(replace(request, size=self._terminal)), group=OPENING, exit_on_error=False)

    async def _start(self, request: CreateRow) -> None:
        try:
            result = await self.desk.client.do(request)
            if result.good:
                await self._started(result.row, result.worktree or request.root)
                return
            if result.code in TAKEN:
                self._listed, self._folders = self._form.folder, await self.desk.client.do(ListFolders(request.root))
        finally:
            self._starting = False
        field, message = refusal(result, request, self._taken_by(), in_git=self._folders.in_git)
        if result.worktree:  # a retry reuses this worktree instead of creating another
            self._form.folder, self._form.where, self._form.branch = result.worktree, "", ""
        if self.is_open:
            self.piece("spawn-folder", Field).value = self._form.folder
            self._show_fields()
            self._refuse(message, field)
        else:
            self.desk.refuse(message)

    async def _started(self, row: str, folder: str) -> None:
        desk, key = self.desk, rules.row_key(row)
        desk.form = Form(agent=self._form.agent)  # default to the same agent next time
        if name := self._form.name.strip():
            desk.mark(key, name=name)
        await desk.listed(row)
        line = desk.line(key)
        desk.tell(f"Started {line.name if line else 'an agent'} in {folder}")
        if self.is_open:
            self.dismiss(row)
