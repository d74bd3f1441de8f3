"""What the machine that runs the tests can offer them, besides its programs."""

import functools
import os

from sot_tui.comm.home import CommHome
from sot_tui.comm.mounts import identify_file_locking_system
from sot_tui.identity.ancestry import explain_why_process_is_not_user


def _find_memory_folder():
    """Return /dev/shm, where files are much faster, if it is writable, allows exec and has room. Otherwise None."""
    try:
        stats = os.statvfs("/dev/shm")
    except OSError:
        return None
    fits = not stats.f_flag & os.ST_NOEXEC and stats.f_bavail * stats.f_frsize > 2**31
    return "/dev/shm" if fits and os.access("/dev/shm", os.W_OK) else None


def _find_disk_folder():
    """Return a temporary folder in which sessions may append to an inbox, or None. Many systems keep /tmp in memory."""
    for folder in ("/tmp", "/var/tmp"):
        if os.access(folder, os.W_OK) and identify_file_locking_system(CommHome(folder)).startswith("local "):
            return folder
    return None


MEMORY_FOLDER = _find_memory_folder()
DISK_FOLDER = _find_disk_folder()


def describe_unmet_need(markers):
    """Return why a test with these marks cannot run here, or "" if it can."""
    if "root" in markers and os.geteuid() != 0:
        return "needs root"
    if os.environ.get("CI"):
        return ""  # CI must offer the rest, so there the test runs and fails
    if "local_disk" in markers and not DISK_FOLDER:
        return "needs /etc/machine-id and a temporary folder on a local disk, which many containers lack"
    if "as_user" in markers and _explain_why_not_user():
        return f"acts as the user, which this process may not: {_explain_why_not_user()}"
    return ""


@functools.cache
def _explain_why_not_user():
    return explain_why_process_is_not_user(CommHome("/"), os.getpid())
