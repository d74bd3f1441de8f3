"""The services that run this machine's terminals, and follow what their agents report."""
