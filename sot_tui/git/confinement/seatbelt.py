"""Confines a command on macOS, with `sandbox-exec`.

The profile denies all that it does not name, and its last matching rule counts. macOS cannot give a command a loopback
of its own, or a copy of a folder. So the command shares the user's loopback, and git's folders are read-only.
"""

import os
from collections.abc import Mapping

from sot_tui.base.errors import RefusedError
lazy from sot_tui.git.confinement.access import Access

PROGRAM = "/usr/bin/sandbox-exec"
_BASE_RULES = """\
(version 1)
(deny default)
(allow file-read* process-exec process-fork sysctl-read user-preference-read ipc-posix-sem ipc-posix-shm pseudo-tty)
(allow signal (target same-sandbox))
(allow process-info* (target same-sandbox))
(allow file-write-data file-ioctl
  (literal "/dev/null") (literal "/dev/zero") (literal "/dev/dtracehelper") (literal "/dev/ptmx") (subpath "/dev/fd"))
(allow file-write* file-ioctl (require-all (regex #"^/dev/ttys[0-9]+") (extension "com.apple.sandbox.pty")))
(allow iokit-open (iokit-registry-entry-class "RootDomainUserClient"))
(allow mach-lookup
  (global-name "com.apple.bsd.dirhelper")
  (global-name "com.apple.logd")
  (global-name "com.apple.PowerManagement.control")
  (global-name "com.apple.system.notification_center")
  (global-name "com.apple.system.opendirectoryd.libinfo")
  (global-name "com.apple.system.opendirectoryd.membership")
  (global-name "com.apple.SystemConfiguration.configd"))
(allow system-socket (socket-domain AF_UNIX))
(allow system-socket (require-all (socket-domain AF_SYSTEM) (socket-protocol 2)))
(allow network-bind network-inbound (local ip "*:*"))
(allow network-outbound (remote ip "localhost:*"))"""
_NETWORK_RULES = """\
(allow network-outbound (remote ip "*:*"))
(allow network-outbound (remote unix-socket (path-literal "/private/var/run/mDNSResponder")))
(allow mach-lookup
  (global-name "com.apple.networkd")
  (global-name "com.apple.ocspd")
  (global-name "com.apple.SecurityServer")
  (global-name "com.apple.SystemConfiguration.DNSConfiguration")
  (global-name "com.apple.trustd.agent"))"""
"""Besides connections, a download needs the system's services for names and certificates."""
_HIDDEN = "(deny file-read-data file-write* {path})"
_READ_ONLY = "(allow file-read-data {path}) (deny file-write* {path})"
_WRITABLE = """\
(allow file-read-data file-write* {path})
(allow network-bind network-inbound (local unix-socket {path}))
(allow network-outbound (remote unix-socket {path}))"""


def find_program(_environ: Mapping[str, str]) -> str:
    """Raises RefusedError."""
    if not os.access(PROGRAM, os.X_OK):
        raise RefusedError(f"this Mac has no {PROGRAM}")
    return PROGRAM


def build_prefix(program: str, access: Access, _environ: Mapping[str, str]) -> list[str]:
    """Return the arguments to put before a command. Paths are parameters, so none can be read as a rule."""
    places = [(path, _HIDDEN) for path in access.hidden]
    places += ((path, _READ_ONLY) for path in (*access.read_only, *(folder.path for folder in access.git_folders)))
    places += ((path, _WRITABLE) for path in (*access.writable, access.temporary))
    places.sort(key=lambda place: place[0].count("/"))

    rules = [_BASE_RULES, _NETWORK_RULES] if access.has_network else [_BASE_RULES]
    parameters = []
    for number, (path, rule) in enumerate(places):
        rules.append(rule.format(path=f'(subpath (param "PATH_{number}"))'))
        parameters.append(f"-DPATH_{number}={path}")
    return [program, "-p", "\n".join(rules), *parameters, "--", "/usr/bin/env", f"TMPDIR={access.temporary}"]
