from tests.support.e2e.fixtures import box, joined, machine, open_dashboard

__all__ = ["box", "joined", "machine", "open_dashboard"]
