#!/bin/sh
# The demo's `codex`. sot-tui puts its own arguments first, so Python cannot be the agent's program itself.
exec "$DEMO_PYTHON" -E -s -Xutf8 "$DEMO_FOLDER/codex" "$@"
