// Runs sot-tui's hooks around tool calls without starting a process for each one (docs/internals/agent-integration.md).
//
// The hooks stay in the user's settings files. While this module is loaded, it hides them from Claude Code's merged
// settings and sends their input to one long-lived `sot-tui hook serve`, which runs the same code. Wherever the module
// does not load, Claude Code runs them itself.

const paths = PATHS;
const CLEAR = "CLEAR_PYTHON_VARIABLES"; // or sot-tui would load the project's code, outside the agent's sandbox
export const ownCommand = ["/bin/sh", "-c", `${CLEAR}; exec "$0" "$@"`, paths[0]];
const TIMEOUT_MS = 15_000;
const HOOKS = {
  PreToolUse: { matcher: "Bash", names: ["subagent"] },
  PostToolUse: { matcher: "", names: ["after-tool", "heartbeat"] },
  PostToolUseFailure: { matcher: "", names: ["tool-failed"] },
};
const MAY_USE_MAIL = /sot[-_]tui|comm-/;
const UNCHECKED = "sot-tui could not check this command, and a subagent uses no mail. Report to the parent.";

export const calls = new Set(); // the Bash calls under way, as promises of their results
const agentIds = new Map(); // by tool call, because PreToolUse does not say whether a sub-agent is calling
let hidden; // the hooks that this module runs in place of Claude Code, by event
let server;
let lastRequest = Promise.resolve();

// Returns the name of our hook that a settings entry runs, or undefined if the entry is anything else.
function findHookName(event, group, handler) {
  if ((group.matcher ?? "") !== HOOKS[event].matcher || handler.type !== "command" || handler.if) return undefined;
  const programs = paths.flatMap((path) => [path, `'${path.replaceAll("'", `'"'"'`)}'`]);
  const prefixes = programs.flatMap((program) => [program, `test -x ${program} || exit 0; exec ${program}`]);
  const command = handler.command?.replace(`${CLEAR}; `, "");
  return HOOKS[event].names.find((name) => prefixes.some((prefix) => command === `${prefix} hook ${name}`));
}

function withoutOurHooks(settings) {
  const hooks = { ...settings.hooks };
  for (const event of Object.keys(HOOKS).filter((event) => hooks[event])) {
    hooks[event] = hooks[event]
      .map((group) => ({ ...group, hooks: group.hooks.filter((handler) => !findHookName(event, group, handler)) }))
      .filter((group) => group.hooks.length);
  }
  return { ...settings, hooks };
}

// Returns one hook for each event. Where two versions are installed, the first in `names` does the work of both.
function findOurHooks(settings) {
  const found = {};
  for (const [event, { names }] of Object.entries(HOOKS)) {
    const entries = (settings.hooks?.[event] ?? []).flatMap((group) =>
      group.hooks.map((handler) => ({ name: findHookName(event, group, handler), command: handler.command })),
    );
    const [hook] = names.flatMap((name) => entries.filter((entry) => entry.name === name));
    if (hook) found[event] = hook;
  }
  return found;
}

// Older versions of Claude Code cannot give a module the variables that identify the session to a hook.
async function canRunHooks($) {
  try {
    return Boolean((await $.process.hookEnv()).CLAUDE_PID);
  } catch {
    return false;
  }
}

async function stopServer($) {
  const stopped = server;
  server = undefined;
  if (stopped) await $.process.close({ token: stopped.token }).catch(() => {});
}

// The server ends each answer with an empty line.
async function askServer($, name, input, env) {
  const { token } = (server ??= await $.process.open({ argv: [...ownCommand, "hook", "serve"] }));
  const timer = $.clock.after(TIMEOUT_MS, () => void stopServer($));
  try {
    await $.process.send({ token, text: `${JSON.stringify({ event: name, env })}\n${input}\n` });
    let answer = "";
    while (answer !== "\n" && !answer.endsWith("\n\n")) {
      const piece = await $.process.read({ token });
      if (piece.exit) throw new Error("sot-tui hook serve has exited");
      if (piece.stream === "stdout") answer += piece.text;
    }
    return answer;
  } finally {
    timer.cancel();
  }
}

// Falls back to the hook's own command, since the server exits when it is idle or outdated.
async function runHook($, { name, command }, input) {
  const [variables, hooksSwitch] = await Promise.all([$.process.hookEnv(), $.env.get("SOT_COMM_HOOKS")]);
  const { CLAUDE_PLUGIN_ROOT, CLAUDE_PLUGIN_DATA, ...env } = { ...variables, SOT_COMM_HOOKS: hooksSwitch ?? "" };
  try {
    return await askServer($, name, input, env);
  } catch {
    await stopServer($);
    const { exitCode, stdout } = await $.process.run(["/bin/sh", "-c", command], { env, stdin: input, timeoutMs: TIMEOUT_MS });
    if (exitCode !== 0) throw new Error(`sot-tui hook ${name} exited with ${exitCode}`);
    return stdout;
  }
}

// Runs our hook for an event, if it was hidden, and returns its `hookSpecificOutput`.
async function getHookOutput($, input) {
  if (!hidden) await $.settings.read(); // this module was restarted, and Claude Code kept its last answer
  const hook = hidden[input.hook_event_name];
  if (!hook) return {};
  const request = lastRequest.then(() => runHook($, hook, JSON.stringify(input)));
  lastRequest = request.catch(() => {});
  return JSON.parse((await request).trim() || "{}").hookSpecificOutput ?? {};
}

async function beforeCommand($, event, next) {
  const { tool, tool_use_id, ...tool_input } = event;
  const agent_id = agentIds.get(tool_use_id);
  const mayBeAllowed = /poll/.test(event.command) || event.command === (await $.env.get("SOT_TUI_ALLOWED_CHECK"));
  if (!agent_id && !mayBeAllowed) return next(event); // the hook has nothing to say about these
  const output = await getHookOutput($, { hook_event_name: "PreToolUse", tool_name: tool, tool_input, agent_id });
  if (output.permissionDecision === "deny") return { deny: output.permissionDecisionReason };
  const others = await next(event);
  const isOverruled = others.deny !== undefined || others.ask !== undefined;
  return output.permissionDecision === "allow" && !isOverruled ? { ...others, allow: true, updatedInput: output.updatedInput } : others;
}

function refuseUncheckedCommand($, event, next) {
  const isUnchecked = !next.called && agentIds.get(event.tool_use_id) && MAY_USE_MAIL.test(event.command);
  return isUnchecked ? { deny: UNCHECKED } : next(event);
}

// Monitor runs a command too, but the hook in the settings matches only Bash.
async function beforeMonitor($, event, next) {
  const { tool, command, agentId } = event;
  if (!agentId || !MAY_USE_MAIL.test(command)) return next(event);
  const input = { hook_event_name: "PreToolUse", tool_name: tool, tool_input: { command }, agent_id: agentId };
  const output = await getHookOutput($, input).catch(() => ({ permissionDecision: "deny", permissionDecisionReason: UNCHECKED }));
  return output.permissionDecision === "deny" ? { deny: output.permissionDecisionReason } : next(event);
}

async function afterTool($, event, next) {
  const { tool_response, ...input } = event; // it can be large, and the hook does not read it
  const [others, { additionalContext }] = await Promise.all([next(event), getHookOutput($, input).catch(() => ({}))]);
  return additionalContext ? { ...others, additionalContext: [...(others.additionalContext ?? []), additionalContext] } : others;
}

export function registerToolHooks(on) {
  on("settings.read", async ($, event, next) => {
    const read = await next(event);
    if (event.source !== undefined) return read;
    const found = findOurHooks(read.value);
    const takesOver = Object.keys(found).length > 0 && !read.value.disableAllHooks && (await canRunHooks($));
    hidden = takesOver ? found : {};
    return takesOver ? { ...read, value: withoutOurHooks(read.value) } : read;
  });

  on("tool.call", { tool: "Bash" }, async ($, event, next) => {
    agentIds.set(event.tool_use_id, event.agentId);
    const call = next(event);
    calls.add(call);
    try {
      return await call;
    } finally {
      calls.delete(call);
      agentIds.delete(event.tool_use_id);
    }
  });

  on("tool.call", { tool: "Monitor" }, beforeMonitor);
  on("classic.PreToolUse", { tool: "Bash" }, beforeCommand).catch(refuseUncheckedCommand);
  on("classic.PostToolUse", afterTool);
  on("classic.PostToolUseFailure", afterTool);
}
