"""What a person does about a plan's limit: let the agents continue, or move them to another account."""
