"""Past conversations: their files, the search in them, and the work that they finished."""
