"""The engine's side of the agents' doors: requests and their answers, and notices of mail."""
