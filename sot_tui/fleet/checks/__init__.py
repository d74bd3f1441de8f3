"""The checks of finished turns as values, and the summary of the time that the user was away."""
