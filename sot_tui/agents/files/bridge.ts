// Hands the user's prompts from sot-tui to this session.
export function register() {}
