"""The user's acceptances and rejections of tasks. `fleet/lifecycle/` turns them into phases."""
