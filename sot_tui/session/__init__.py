"""Who this process is, and how it joins, sends and starts others."""
