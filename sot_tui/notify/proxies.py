"""Chooses the HTTP proxy for a push from the standard environment variables.

Lower-case names win, as in curl. Localhost is never proxied. A proxy's URL may contain a password, so it is never
shown.
"""

from __future__ import annotations

from contextlib import suppress
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING
from urllib.parse import SplitResult, urlsplit

if TYPE_CHECKING:
    from collections.abc import Mapping


def find_proxy_for_url(url: SplitResult, environ: Mapping[str, str]) -> SplitResult | None:
    """Return the proxy for an address, or None to connect directly; raises ValueError for a malformed one."""
    for_scheme, general, exempt = (
        (environ.get(name) or environ.get(name.upper(), "")).strip()
        for name in (f"{url.scheme}_proxy", "all_proxy", "no_proxy")
    )
    configured = for_scheme or general
    patterns = ("localhost", "127.0.0.0/8", "::1", *exempt.lower().replace(",", " ").split())
    if not configured or any(_is_excluded_by_no_proxy(url, pattern) for pattern in patterns):
        return None
    proxy = urlsplit(configured if "://" in configured else f"http://{configured}")
    return proxy if proxy.scheme == "http" and proxy.hostname else None


def _is_excluded_by_no_proxy(url: SplitResult, pattern: str) -> bool:
    host = url.hostname or ""
    with suppress(ValueError):
        return ip_address(host) in ip_network(pattern.strip("[]"), strict=False)
    domain = pattern.removesuffix(f":{url.port or (443 if url.scheme == 'https' else 80)}").lstrip("*.")
    return pattern == "*" or f".{host}".endswith(f".{domain}")
