"""The verbs that ask, and that wait for an answer."""
