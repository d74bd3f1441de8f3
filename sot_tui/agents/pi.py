"""pi: it reports nothing, so its state is read from the spinner above its input box."""

from sot_tui.agents.table import Table

TABLE = Table(
    key="pi",
    name="pi",
    program="pi",
    resume=("--session", "{id}"),
    fork=("--fork", "{id}"),
    screen=(("working", r"^[ ─]*[\u2801-\u28ff] \w"), ("idle", r"[%?]/[\d.]+[kM]\b")),
    telltales=("PI_CODING_AGENT",),
    package="@mariozechner/pi-coding-agent",
    joins_as="pi",
)
