"""Agent-specific code: a definition of each supported agent, and readers for their session files and transcripts."""
