"""Who the calling process is: its project, its terminal, its address, and whether it acts for the user."""
