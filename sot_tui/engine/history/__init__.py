"""Reads conversation logs for dashboards: pages of one log, the search, and finished work."""
