"""Screens for browsing past conversations and finished work."""
