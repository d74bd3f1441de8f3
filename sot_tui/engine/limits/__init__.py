"""Handles usage limits: prompts stopped agents to continue, or moves them to another account."""
