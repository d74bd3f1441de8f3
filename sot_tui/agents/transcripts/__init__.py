"""Parsers for the agents' transcripts. The formats are internal to each agent, so unknown records are skipped."""
