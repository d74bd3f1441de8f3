"""Collects the permissions and questions that await the user's answer."""
