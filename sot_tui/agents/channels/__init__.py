"""The hooks, servers and files through which sot-tui answers or notifies an agent without typing into its terminal."""
