"""Benchmarks. Most are measured beside a baseline in the same run, so that the ratio is meaningful on any machine."""
