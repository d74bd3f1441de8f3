"""The terminals that this machine runs for its agents. The protocol calls one a row."""
