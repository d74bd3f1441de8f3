// Hands the user's prompts from the sot-tui engine to this Claude Code session.
//
// `sot-tui prompt-channel` runs as a child of the session and relays JSON lines in both directions. The queue stays in
// the engine, because Claude Code drops a waiting prompt when the user presses Esc. A prompt is therefore accepted
// only while the session is idle, and reported as delivered only when its turn has begun.

import { calls, ownCommand, registerToolHooks } from "./tool_hooks.ts";

const START_TIMEOUT_MS = 10_000;
const ABORT_TIMEOUT_MS = 2000;
const REMEMBERED_RESULTS = 64;
const RESTORED_CHARS = 8000; // a state report must fit the line that the engine reads
const LISTED_COMMANDS = 1000;
const PLAN_NOTE =
  "The user has turned plan mode on, so change nothing yet. Read the code first, then present a plan. " +
  "The full instructions, with the file for your plan, come with the result of your first tool call.";

const instance = Math.random().toString(36).slice(2); // tells the engine whose memory `results` is
const results = new Map();
let token;
let status = "idle";
let turnRuns = false;
let hasBackgroundAgent = false;
let pending; // the prompt or command that is on its way in
let commandRuns = false;
let stopped = false; // the user has pressed Esc, and has sent nothing since
let refusing = false; // Claude Code has turned a prompt down for that reason, and will until they do
let userBeganTurn = false;
let turn = {}; // the latest to start
let interrupted = ""; // the prompt that Esc may have put back in the input box
let continued = false; // one of our prompts has taken up a failed turn
let lastTurn = { number: 0, reason: "", ending: "" };
let lastUserTurn = lastTurn; // mail and background tasks begin turns too

async function send($, message) {
  if (token !== undefined) await $.process.send({ token, text: `${JSON.stringify(message)}\n` }).catch(() => {});
}

function currentStatus() {
  if (status === "waiting") return status;
  if (turnRuns || commandRuns || pending) return "busy";
  return hasBackgroundAgent ? "idle" : status; // it keeps the session busy, but not from taking a prompt
}

function report($) {
  void send($, { type: "state", instance, status: currentStatus(), refusing, interrupted, turns: [lastTurn, lastUserTurn] });
}

function settle($, id, result, reason = "") {
  if (pending?.id !== id) return;
  continued ||= result === "delivered" && !pending.command && lastTurn.reason === "error";
  pending = undefined;
  userBeganTurn ||= result === "delivered";
  if (result === "delivered" || result === "unknown") results.set(id, { result, reason });
  if (results.size > REMEMBERED_RESULTS) results.delete(results.keys().next().value);
  report($);
  void send($, { type: "result", id, result, reason });
}

function refused($, id, reason) {
  refusing = stopped;
  settle($, id, stopped ? "not_now" : "failed", reason);
}

function noteInput($, { origin, text }) {
  if (origin?.kind !== "composer" && origin?.kind !== "bridge") return;
  stopped = refusing = false;
  interrupted = "";
  userBeganTurn ||= text !== undefined && !text.startsWith("[sot-comm]");
  report($);
}

async function runCommand($, id, command, args) {
  pending.command = command;
  commandRuns = true;
  try {
    await $.command.run({ command, args });
    settle($, id, "delivered");
  } finally {
    commandRuns = false;
    report($);
  }
}

async function submit($, id, text) {
  const entered = await $.prompt.submit({ text, asUser: true });
  if (entered.drop !== undefined) return refused($, id, entered.drop);
  if (pending?.id !== id) return;
  pending.entered = true; // another plugin may have rewritten the text, so the next turn is ours
  await $.clock.sleep(START_TIMEOUT_MS);
  settle($, id, "unknown", "Claude Code took it but began no turn");
}

// `sot-tui prompt-channel` keeps it for `sot-tui doctor`.
function reportError($, error) {
  return send($, { type: "error", reason: String(error?.message ?? error).slice(0, 500) });
}

// Unlike Esc, this leaves the input box alone, and Claude Code goes on taking our prompts.
async function interrupt($) {
  if (!turnRuns) return false;
  const timeout = $.clock.sleep(ABORT_TIMEOUT_MS); // the calls of a background agent go on
  const aborted = [...calls].map((call) => Promise.race([call, timeout]).catch(() => {}));
  await $.turn.abort({ turnId: turn.turnId });
  // Esc ends a running command, but an abort only moves it to the background.
  await Promise.all(aborted.map(async (call) => stopTask($, (await call)?.result?.backgroundTaskId)));
  return true;
}

async function stopTask($, id) {
  return Boolean(id) && !(await $.tool.call({ tool: "TaskStop", task_id: id })).deny;
}

async function findBackgroundAgents($, endedId) {
  const agents = await $.agent.list().catch(() => []);
  hasBackgroundAgent = agents.some(({ id, status }) => id !== endedId && ["running", "waiting"].includes(status));
  report($);
}

async function clearRestoredPrompt($) {
  if (!interrupted || (await $.prompt.read()).text.trim() !== interrupted.trim()) return false;
  interrupted = "";
  report($);
  return (await $.prompt.fill({ text: "" })).isFilled;
}

async function listCommands($) {
  const listed = (await $.command.list()).slice(0, LISTED_COMMANDS);
  const commands = listed.map(({ name, description }) => ({ name, description: description?.slice(0, 80) }));
  await send($, { type: "commands", commands });
  return true;
}

async function answer($, id, work) {
  try {
    await send($, { type: "result", id, result: (await work) ? "delivered" : "not_now" });
  } catch (error) {
    await reportError($, error);
    await send($, { type: "result", id, result: "failed" });
  }
}

async function handle($, { type, id, text }) {
  if (type === "interrupt") return answer($, id, interrupt($));
  if (type === "stop") return answer($, id, stopTask($, text));
  if (type === "clear") return answer($, id, clearRestoredPrompt($));
  if (type === "commands") return answer($, id, listCommands($));
  if (pending?.id === id) return; // its result follows
  if (type === "prompt" && results.get(id)?.result === "unknown") results.delete(id); // the user wants another try
  if (results.has(id)) return send($, { type: "result", id, ...results.get(id) });
  if (type !== "prompt" || currentStatus() !== "idle") return send($, { type: "result", id, result: "not_now" });
  pending = { id, text };
  const slash = /^\/([\w:-]+)(?:\s+([\s\S]*))?$/.exec(text.trim());
  try {
    await (slash ? runCommand($, id, slash[1], slash[2] ?? "") : submit($, id, text));
  } catch (error) {
    if (!slash || error instanceof TypeError) await reportError($, error);
    if (!(error instanceof TypeError)) return refused($, id, String(error?.message ?? error));
    // The API has changed. Without the channel the engine types instead, and `sot-tui doctor` says so.
    settle($, id, "not_now");
    await $.process.end({ token });
  }
}

async function listen($, sessionStart) {
  // The channel starts while the session does, because a first task may be waiting.
  [{ token }] = await Promise.all([$.process.open({ argv: [...ownCommand, "prompt-channel"] }), sessionStart]);
  report($);
  let buffer = "";
  for (let piece = await $.process.read({ token }); !piece.exit; piece = await $.process.read({ token })) {
    if (piece.stream !== "stdout") continue;
    const lines = (buffer + piece.text).split("\n");
    buffer = lines.pop();
    for (const line of lines) void handle($, JSON.parse(line)).catch(() => {});
  }
}

export function register(on) {
  registerToolHooks(on);

  on("session.start", ($, event, next) => {
    const started = next(event);
    if (event.isInteractive) void listen($, started).catch(() => {}).finally(() => (token = undefined));
    return started;
  });

  on("session.state", ($, event, next) => {
    status = event.status;
    if (pending?.command && status !== "idle") settle($, pending.id, "delivered"); // its call lasts as long as its menu
    report($);
    return next(event);
  });

  on("session.stop", ($, event, next) => {
    stopped = true;
    if (event.isTurnRunning && turn.text?.length <= RESTORED_CHARS) interrupted = turn.text;
    return next(event);
  });

  on("prompt.submit", ($, event, next) => {
    if (event.origin?.kind === "auto-continuation" && event.text.includes("limit")) {
      // A typed prompt cancels the timer that Claude Code sets at a usage limit. A plugin's prompt does not.
      const isRepeat = continued || (pending && !pending.command);
      continued = false;
      if (isRepeat) return { drop: "you have already continued this task from sot-tui" };
      userBeganTurn = true;
    }
    noteInput($, event);
    return next(event);
  });

  // Claude Code adds plan mode's instructions to a typed prompt or a skill, but not to a plugin's prompt.
  on("classic.UserPromptSubmit", async ($, event, next) => {
    const lacksInstructions = event.permission_mode === "plan" && pending && !pending.command;
    const others = await next(event);
    return lacksInstructions ? { ...others, additionalContext: [...(others.additionalContext ?? []), PLAN_NOTE] } : others;
  });

  on("command.run", ($, event, next) => {
    noteInput($, event);
    return next(event);
  });

  on("turn.start", ($, event, next) => {
    if (!event.agentId) {
      turnRuns = true;
      turn = event;
      if (pending && (pending.entered || pending.command || event.text.trim() === pending.text.trim())) settle($, pending.id, "delivered");
      else report($);
    }
    return next(event);
  });

  on("turn.complete", ($, event, next) => {
    if (!event.agentId) {
      turnRuns = false;
      if (event.reason === "error") continued = false;
      lastTurn = { number: lastTurn.number + 1, reason: event.reason, ending: event.answer.trimEnd().slice(-40) };
      if (userBeganTurn) lastUserTurn = lastTurn;
      userBeganTurn = false;
      report($);
    }
    void findBackgroundAgents($, event.agentId);
    return next(event);
  });
}
