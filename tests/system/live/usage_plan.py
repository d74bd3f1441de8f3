"""A fake subscription plan: the headers and errors that tell Claude Code and Codex how much usage is left."""

import time


class UsagePlan:
    """The percentage used and its reset time. No headers are sent until `resets` is set."""

    used = 61
    resets = 0

    def is_exhausted(self):
        return self.used >= 100 and time.time() < self.resets

    def headers(self):
        week = self.resets + 3 * 86400
        used, resets = (self.used, self.resets) if time.time() < self.resets else (1, self.resets + 18000)
        claude = {"status": "rejected" if self.is_exhausted() else "allowed", "representative-claim": "five_hour"}
        claude |= {"reset": resets, "5h-utilization": used / 100, "5h-reset": resets}
        claude |= {"7d-utilization": 0.2, "7d-reset": week}
        codex = {"primary-used-percent": used, "primary-window-minutes": 300, "primary-reset-at": resets}
        codex |= {"secondary-used-percent": 20, "secondary-window-minutes": 10080, "secondary-reset-at": week}
        groups = (("anthropic-ratelimit-unified", claude), ("x-codex", codex)) if self.resets else ()
        return {f"{prefix}-{name}": value for prefix, fields in groups for name, value in fields.items()}

    def refusal(self, api):
        kind = "rate_limit_error" if api == "messages" else "usage_limit_reached"
        error = {"type": kind, "message": "Try again later.", "plan_type": "plus", "resets_at": self.resets}
        return self.is_exhausted() and {"type": "error", "error": error}
