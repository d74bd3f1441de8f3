"""Engine code that lists agents' questions, passes the user's answers back, and tells agents about new mail."""
