// Runs the plugin in the folder argv[2] as an idle Claude Code would. Each prompt becomes one turn, and is printed.
import { spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";

const handlers = {};
const fire = (name, event) => handlers[name](api, event, async () => ({}));
const api = {
  agent: { list: async () => [] },
  clock: { sleep },
  process: {
    async open({ argv: [program, ...words] }) {
      const child = spawn(program, words, { stdio: ["pipe", "pipe", "inherit"] });
      return { token: { input: child.stdin, output: child.stdout.setEncoding("utf8").iterator() } };
    },
    send: async ({ token, text }) => token.input.write(text),
    read: ({ token }) => token.output.next().then(({ done, value }) => ({ exit: done, stream: "stdout", text: value })),
  },
  prompt: {
    async submit({ text }) {
      console.log(`prompted: ${text}`);
      await fire("turn.start", { text });
      await fire("turn.complete", { reason: "answer", answer: "Done." });
      return {};
    },
  },
};

const { register } = await import(`${process.argv[2]}/bridge.mjs`);
register(async (name, ...rest) => (handlers[name] = rest.at(-1)));
await fire("session.start", { isInteractive: true });
