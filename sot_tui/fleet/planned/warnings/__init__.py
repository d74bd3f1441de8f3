"""The warnings of a plan. Each kind has its topic, its texts and its remedies in the file of its subject. No I/O."""
