"""Shows an agent's question with its possible answers, and sends the chosen one."""
