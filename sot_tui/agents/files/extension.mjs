// Tells an idle Copilot CLI session of new sot-comm mail; `sot-tui hooks uninstall` removes this file.
import { spawnSync } from "node:child_process";
import { watch } from "node:fs";
import { joinSession } from "@github/copilot-sdk/extension";

const [program] = PATHS;
const session = await joinSession({});
const hook = (event, more) =>
  spawnSync("/bin/sh", ["-c", 'CLEAR_PYTHON_VARIABLES; exec "$0" "$@"', program, "hook", event, "--agent", "copilot"], {
    input: JSON.stringify({ session_id: session.sessionId, ...more }),
    encoding: "utf8",
    timeout: 15000,
  });

let working = false;
let stopped = false; // an Esc holds until the person's next prompt
session.on((event) => {
  if (event.agentId) return;
  if (event.type === "user.message") [working, stopped] = [true, false];
  if (event.type === "abort") stopped = true;
  if (event.type === "session.idle") working = false;
});

for (const bell of JSON.parse(hook("watch").stdout || "{}").hookSpecificOutput?.watchPaths ?? []) {
  watch(bell, () => {
    if (working || stopped) return;
    const { status, stderr } = hook("bell", { file_path: bell });
    if (status === 2) session.send({ prompt: stderr.trim() }).catch(() => {});
  });
}
//
