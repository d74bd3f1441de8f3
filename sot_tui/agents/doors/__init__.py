"""Two programs that belong to `agents/channels/`. Released daemons start them with `python -m`, so their paths stay."""
