"""Past conversations: their transcript files, full-text search, and the list of finished work."""
