"""The ways that agents offer for an answer or a notice without a key."""
