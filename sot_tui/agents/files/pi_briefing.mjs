// Adds sot-tui's briefing to pi's system prompt. `--append-system-prompt` would replace the user's APPEND_SYSTEM.md.
const briefing = BRIEFING;

export default function (pi) {
  pi.on("before_agent_start", (event) => {
    const options = event.systemPromptOptions;
    // Older releases have no sections, and a prompt that another extension has forced ignores them.
    if (!options?.sections || options.forceSystemPrompt !== undefined) {
      return { systemPrompt: `${event.systemPrompt}\n\n${briefing}` };
    }
    options.sections.sot_tui = briefing;
  });
}
