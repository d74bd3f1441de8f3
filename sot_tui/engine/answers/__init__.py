"""Collects the permissions and questions that await the user, and passes the answers back to the agents."""
