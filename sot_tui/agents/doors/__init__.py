"""Answer channels: the hooks, servers and files through which agents are answered or notified without keystrokes."""
