"""How each agent writes a conversation down. The formats are internal, so unknown records are passed over."""
