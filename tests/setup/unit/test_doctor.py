"""The doctor's judgements, as tables: what was found, how bad it is, and the next step as a command."""

import errno
import stat
import subprocess
from pathlib import Path

import pytest

from sot_tui.base.process_proof import ProcessRecord
from sot_tui.client.links import ExpectedHubLinks, LinkStatus
from sot_tui.client.rpc import NoResponse
from sot_tui.client.topology import MachineConfig, MachineTopology, NoRouteToMachine
from sot_tui.comm.home import CommHome, ensure_comm_home, find_non_private_paths
from sot_tui.comm.lock_files import LockFileState
from sot_tui.comm.lock_inspection import RegistryLockSnapshot
from sot_tui.comm.mounts import InboxLockManagerRecord, Mount
from sot_tui.comm.registry import Registry, RegistryReadFailed
from sot_tui.notify.listening_socket import NotifySocketOwner
from sot_tui.notify.notifier_status import LastPushResult, PhonePushStatus
from sot_tui.notify.running_senders import PushSenderProcess, PushTopicMatch
from sot_tui.setup.doctor import (
    daemon_checks,
    finding,
    home_checks,
    hook_checks,
    machine_checks,
    notifier_checks,
    terminal_checks,
)
from sot_tui.setup.doctor.finding import DoctorFinding, FindingLevel, FreeSpace, PathReadError, PathStatResult
from sot_tui.setup.doctor.hook_checks import HookInstallStatus
from sot_tui.setup.doctor.machine_checks import TimestampFromOtherProcess
from sot_tui.setup.doctor.terminal_checks import TerminalCapabilities
from sot_tui.setup.scripts import SCRIPTS, ScriptsInspectionResult, ScriptsInstallState
from sot_tui.setup.tmux_clipboard import EnclosingTmux
from tests.support.fake_system import FakeMachine

OK = FindingLevel.OK
WARN = FindingLevel.WARN
FAULT = FindingLevel.FAULT
NOW = 1_780_000_000.0
HOME = CommHome("/c", procs=FakeMachine(machine="m1").start())
EXT4 = Mount("27", "1", "/", "ext4", "/dev/vda", frozenset({"rw"}))
OVERLAY = EXT4.replace(fs_type="overlay", source="overlay")
ME = ProcessRecord("box", "m1", "b1", "4026531836", "10", "100")


def of(finding: DoctorFinding) -> tuple[FindingLevel, str]:
    return finding.level, finding.step


def folder(mode: int, owner: int = 7) -> PathStatResult:
    return PathStatResult(mode=stat.S_IFDIR | mode, owner=owner)


# -- words of a command -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "text",
    [
        "/plain",
        "/with blank",
        "/it's",
        "/né 项目",
        "/esc\x1b[2J",
        "/new\nline",
        "/bidi\u202e",
        "/byte\udcff",
        "/odd\u00a0blank",
        "/\x1f \x1b ~ \x7f",
        "/nothing\u200b",
        "-x",
        "",
    ],
)
def test_quoted_word_gives_the_text_to_a_shell_and_is_printable(text: str) -> None:
    quoted = finding.quote_for_shell(text)
    ran = subprocess.run(["bash", "-c", f"printf %s {quoted}"], capture_output=True, check=True)
    assert ran.stdout == text.encode("utf-8", "surrogateescape")
    assert quoted.isprintable()


def test_quoting_leaves_plain_characters_unchanged_beside_escaped_ones() -> None:
    assert finding.quote_for_shell("a b~\x1b") == "$'a b~\\x1b'"


# -- the comm home ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        pytest.param(folder(0o700), (OK, ""), id="well"),
        pytest.param(folder(0o755), (FAULT, "chmod -R go-rwx /c"), id="open"),
        pytest.param(folder(0o701), (FAULT, "chmod -R go-rwx /c"), id="open-to-one-bit"),
        pytest.param(folder(0o500), (FAULT, "chmod 700 /c"), id="not-writable"),
        pytest.param(folder(0o700, owner=8), (FAULT, "unset SOT_COMM_HOME"), id="of-another-account"),
        pytest.param(PathStatResult(mode=stat.S_IFREG | 0o600, owner=7), (FAULT, "mv /c /c.aside"), id="a-file"),
        pytest.param(PathStatResult(), (WARN, "sot-tui join"), id="nothing"),
        pytest.param(PathStatResult(broken_symlink="/c"), (FAULT, "rm /c"), id="a-dead-link"),
        pytest.param(PathStatResult(error="Permission denied"), (FAULT, "ls -ld /c"), id="not-to-be-looked-at"),
    ],
)
def test_each_state_of_the_home_has_its_finding(found: PathStatResult, expected: tuple[FindingLevel, str]) -> None:
    assert of(home_checks.assess_home_folder("/c", found, 7)) == expected


def test_closing_a_home_that_is_used_for_something_else_is_not_advised() -> None:
    assert of(home_checks.assess_home_folder("/c", folder(0o755), 7, anothers=True)) == (FAULT, "unset SOT_COMM_HOME")
    assert of(home_checks.assess_home_folder("/c", folder(0o700), 7, anothers=True)) == (OK, "")


def test_fix_for_open_entries_closes_the_folders_they_are_in() -> None:
    assert of(home_checks.assess_permissions(HOME, [])) == (OK, "")
    found = home_checks.assess_permissions(HOME, ["inbox", "inbox/a.jsonl", "registry.json"])
    assert of(found) == (WARN, "chmod -R go-rwx /c/inbox /c/registry.json")
    assert found.fact == "inbox and 2 more are open to others, although /c is private"
    found = home_checks.assess_permissions(HOME, ["inbox", "inbox/a.jsonl"])
    assert found.fact == "inbox and 1 more are open to others, although /c is private"
    assert home_checks.assess_permissions(HOME, ["inbox"]).fact == "inbox is open to others, although /c is private"


def test_mode_check_covers_only_what_the_contract_wants_private(comm_home: Path) -> None:
    home = CommHome(str(comm_home))
    ensure_comm_home(home)
    assert find_non_private_paths(home) == []
    for name, mode in (("inbox/group.jsonl", 0o640), ("inbox/world.jsonl", 0o604), ("inbox/own.jsonl", 0o600)):
        (comm_home / name).touch()
        (comm_home / name).chmod(mode)
    for name in ("bin", "mine"):
        (comm_home / name).mkdir()
        (comm_home / name).chmod(0o755)
    (comm_home / "VERSION").touch(0o644)
    (comm_home / "self" / "link.txt").symlink_to("/")
    (comm_home / "read").chmod(0o710)
    (comm_home / ".registry.lock.tmp.x").touch(0o644)
    (comm_home / ".registry.lock.tmp.x").chmod(0o644)
    assert find_non_private_paths(home) == [".registry.lock.tmp.x", "inbox/group.jsonl", "inbox/world.jsonl", "read"]


@pytest.mark.parametrize(
    ("mount", "linux", "level"),
    [
        (EXT4, True, OK),
        (OVERLAY, True, OK),
        (EXT4.replace(options=frozenset({"ro"})), True, FAULT),
        (None, True, WARN),
        (None, False, OK),
    ],
)
def test_each_kind_of_mount_has_its_finding(mount: Mount | None, linux: bool, level: FindingLevel) -> None:
    assert home_checks.assess_home_file_system("/c", mount, linux=linux).level is level


@pytest.mark.parametrize(
    ("kind", "options", "why"),
    [
        ("nfs4", "vers=4.2 local_lock=none", ""),
        ("nfs4", "vers=4.2 local_lock=all", "local_lock=all"),
        ("nfs4", "vers=4.2 local_lock=flock", "local_lock=flock"),
        ("nfs", "vers=3 local_lock=none", "NFS before version 4"),
        ("nfs", "vers=3", "NFS before version 4"),
    ],
)
def test_mount_with_local_locks_is_reported_with_the_consequence(kind: str, options: str, why: str) -> None:
    mount = EXT4.replace(fs_type=kind, source="nas:/home", point="/c", options=frozenset(options.split()))
    found = home_checks.assess_home_file_system("/c", mount, linux=True)
    told = f"{kind}, nas:/home mounted on /c"
    if why:
        told += f": its locks do not work across machines ({why}), so other machines send through the hub"
    assert (found.level, found.fact) == (WARN if why else OK, told)


@pytest.mark.parametrize(
    ("me", "fresh", "expected"),
    [
        pytest.param(ME, True, (OK, ""), id="proves"),
        pytest.param(
            ProcessRecord("box", "-", "-", "-", "10", "-"),
            False,
            (WARN, "export SOT_COMM_HOME=/a/folder/on/a/local/disk"),
            id="no-fresh-reads",
        ),
        pytest.param(ME.replace(machine="-"), True, (WARN, "sudo systemd-machine-id-setup"), id="no-machine-id"),
        pytest.param(ME.replace(namespace="-"), True, (WARN, "ls -l /proc/self"), id="a-proc-of-others"),
    ],
)
def test_missing_proof_field_gives_a_warning_with_its_fix(
    me: ProcessRecord, fresh: bool, expected: tuple[FindingLevel, str]
) -> None:
    assert of(home_checks.assess_stale_lock_detection(me, OVERLAY, fresh=fresh)) == expected


def test_proof_finding_names_any_mount_whose_reads_are_not_known_to_be_fresh() -> None:
    me = ProcessRecord("box", "-", "-", "-", "10", "-")
    for mount, named in ((OVERLAY, "overlay"), (None, "this file system")):
        found = home_checks.assess_stale_lock_detection(me, mount, fresh=False)
        assert found.fact.endswith(f": reads on {named} may be out of date")


@pytest.mark.parametrize(
    ("name", "found", "expected"),
    [
        pytest.param("sot-tui", "/b/sot-tui", (OK, ""), id="this-one"),
        pytest.param("sot-tui", "/other/sot-tui", (WARN, "export SOT_TUI_BIN=/b/sot-tui"), id="another-one"),
        pytest.param("sot-tui", "", (WARN, "ln -s"), id="none"),
        pytest.param("/gone", "", (WARN, "unset SOT_TUI_BIN"), id="a-name-of-nothing"),
        pytest.param("/b/sot-tui", "/b/sot-tui", (OK, ""), id="this-one-by-its-path"),
    ],
)
def test_command_finding_depends_on_whether_the_scripts_find_it(
    name: str, found: str, expected: tuple[FindingLevel, str]
) -> None:
    assert of(machine_checks.assess_command_on_path(name, found, "/b/sot-tui", "ln -s")) == expected


# -- the registry -----------------------------------------------------------------------------------------------------


def test_registry_finding_depends_on_whether_it_can_be_read() -> None:
    assert home_checks.assess_registry(HOME, Registry({"agents": {"a": {}}})).fact == "readable, and lists 1 agent"
    assert of(home_checks.assess_registry(HOME, RegistryReadFailed(missing=True, why="x"))) == (WARN, "sot-tui join")
    found = home_checks.assess_registry(HOME, RegistryReadFailed(missing=False, why="it is empty"))
    assert of(found) == (FAULT, "mv /c/registry.json /c/registry.json.aside")
    assert "it is empty" in found.fact


@pytest.mark.parametrize(
    ("found", "step"),
    [
        (RegistryReadFailed(missing=False, why="Permission denied", errno=errno.EACCES), "chmod 600 /c/registry.json"),
        (RegistryReadFailed(missing=False, why="Input/output error", errno=errno.EIO), "ls -l /c/registry.json"),
        (RegistryReadFailed(missing=False, why="Stale file handle", errno=errno.ESTALE), "ls -l /c/registry.json"),
        (
            RegistryReadFailed(missing=False, why="it is no regular file", errno=errno.ENXIO),
            "mv /c/registry.json /c/registry.json.aside",
        ),
        (
            RegistryReadFailed(missing=False, why="Is a directory", errno=errno.EISDIR),
            "mv /c/registry.json /c/registry.json.aside",
        ),
    ],
)
def test_registry_that_is_merely_unreadable_is_not_moved_aside(found: RegistryReadFailed, step: str) -> None:
    """A whole registry that a mode of 000 hid was once to be moved aside: everybody would have lost their handles."""
    judged = home_checks.assess_registry(HOME, found)
    assert of(judged) == (FAULT, step)
    assert ("move it away" in judged.fact) is step.startswith("mv ")


def test_dangling_registry_link_is_not_said_to_be_fixed_by_a_join() -> None:
    found = home_checks.assess_registry(HOME, RegistryReadFailed(missing=True, why="x"), dangling=HOME.registry_path)
    assert of(found) == (FAULT, "rm /c/registry.json")


@pytest.mark.parametrize(
    ("room", "level", "step"),
    [
        (FreeSpace(1 << 30, 5), OK, ""),
        (FreeSpace(1 << 20, None), OK, ""),
        (FreeSpace((1 << 20) - 1, 5), WARN, "df -h /c"),
        (FreeSpace(0, 5), FAULT, "df -h /c"),
        (FreeSpace(1 << 30, 0), FAULT, "df -i /c"),
        (PathReadError("Input/output error", errno.EIO), WARN, "df /c"),
    ],
)
def test_each_amount_of_free_space_has_its_finding(
    room: FreeSpace | PathReadError, level: FindingLevel, step: str
) -> None:
    """On a full file system nothing is filed and nobody joins, and once all was well here."""
    assert of(home_checks.assess_free_space("/c", room)) == (level, step)


def test_unreadable_inbox_is_named_with_its_fix() -> None:
    assert of(home_checks.assess_inboxes(HOME, [])) == (OK, "")
    denied = PathReadError("Permission denied", errno.EACCES)
    pipe = PathReadError("it is no regular file", errno.ENXIO)
    found = home_checks.assess_inboxes(HOME, [("a", denied), ("b", pipe)])
    assert found == DoctorFinding(FAULT, "inboxes", "the inbox of @a could not be read: Permission denied, and 1 more",
                     "chmod 600 /c/inbox/a.jsonl", False)  # fmt: skip
    found = home_checks.assess_inboxes(HOME, [("b", pipe)])
    assert found.step == "mv /c/inbox/b.jsonl /c/inbox/b.jsonl.aside"
    assert found.fact == "the inbox of @b could not be read: it is no regular file"


@pytest.mark.parametrize(("version", "level"), [(1, OK), (2, WARN), (None, WARN), ("1", WARN), (True, WARN)])
def test_different_version_gives_a_warning(version: object, level: FindingLevel) -> None:
    assert home_checks.assess_protocol_version(version).level is level


def test_missing_version_is_reported_as_missing_and_not_as_different() -> None:
    update = "but this program uses v1: update all machines"
    assert home_checks.assess_protocol_version(None).fact == f"the address book names no version, {update}"
    assert home_checks.assess_protocol_version(2).fact == f"the address book names v2, {update}"


HELD = RegistryLockSnapshot(LockFileState.HELD, ME, 30.0, "dead: same boot, pid 10 is gone", True, "R", "S")


@pytest.mark.parametrize(
    ("look", "here", "expected"),
    [
        pytest.param(RegistryLockSnapshot(LockFileState.FREE), False, (OK, ""), id="free"),
        pytest.param(HELD, True, (FAULT, "sot-tui lock-clear"), id="dead"),
        pytest.param(HELD.replace(age_s=0.1), True, (FAULT, "sot-tui lock-clear"), id="dead-just-now"),
        pytest.param(HELD.replace(provable=False), True, (WARN, "ps -o pid,lstart,args -p 10"), id="alive-here"),
        pytest.param(HELD.replace(provable=False), False, (WARN, "ssh box sot-tui lock-clear"), id="elsewhere"),
        pytest.param(HELD.replace(provable=False, age_s=1.9), True, (OK, ""), id="a-write-of-the-moment"),
        pytest.param(
            HELD.replace(provable=False, age_s=2.0), True, (WARN, "ps -o pid,lstart,args -p 10"), id="just-past-one"
        ),
        pytest.param(
            RegistryLockSnapshot(LockFileState.OLDER_VERSION, None, 9.0), False, (FAULT, "rmdir /c/l"), id="older"
        ),
        pytest.param(
            RegistryLockSnapshot(LockFileState.UNPARSABLE, None, 9.0), False, (FAULT, "rm /c/l"), id="unparsable"
        ),
        pytest.param(
            RegistryLockSnapshot(LockFileState.UNREADABLE, None, 0.0), False, (FAULT, "ls -ld /c/l"), id="unreadable"
        ),
    ],
)
def test_each_state_of_the_lock_has_its_finding(
    look: RegistryLockSnapshot, here: bool, expected: tuple[FindingLevel, str]
) -> None:
    assert of(home_checks.assess_registry_lock("/c/l", look, here=here)) == expected


@pytest.mark.parametrize(
    ("holder", "here"),
    [
        (ME, True),
        (ME.replace(machine="m2"), False),
        (ME.replace(machine="-"), True),
        (ME.replace(machine="-", name="far"), False),
    ],
)
def test_holder_is_judged_by_its_machine_id_or_else_by_its_name(holder: ProcessRecord, here: bool) -> None:
    assert home_checks.is_lock_holder_on_this_machine(HELD.replace(record=holder), ME) is here
    assert not home_checks.is_lock_holder_on_this_machine(RegistryLockSnapshot(LockFileState.FREE), ME)


# -- mail -------------------------------------------------------------------------------------------------------------

OWN = "local m1"


@pytest.mark.parametrize(
    ("own", "record", "hub", "expected"),
    [
        pytest.param(OWN, InboxLockManagerRecord(OWN, "m1"), True, (OK, ""), id="its-own"),
        pytest.param(OWN, InboxLockManagerRecord(OWN, "m1"), False, (OK, ""), id="a-guest-on-the-same-disk"),
        pytest.param(OWN, None, True, (WARN, "sot-tui"), id="none-yet"),
        pytest.param(OWN, None, False, (WARN, "cat /c/inbox-lock-manager"), id="none-yet-for-a-guest"),
        pytest.param(
            OWN, InboxLockManagerRecord("nfs4 s:/x", "m2"), False, (WARN, "cat /c/inbox-lock-manager"), id="a-guest"
        ),
        pytest.param(OWN, InboxLockManagerRecord("nfs4 s:/x", "m1"), True, (WARN, "sot-tui"), id="before-a-remount"),
        pytest.param(
            OWN, InboxLockManagerRecord("local m2", "m2"), True, (FAULT, "rm /c/inbox-lock-manager"), id="anothers"
        ),
        pytest.param(
            OWN,
            InboxLockManagerRecord("local m2", ""),
            True,
            (FAULT, "rm /c/inbox-lock-manager"),
            id="an-unknown-writer",
        ),
        pytest.param(OWN, "Permission denied", True, (FAULT, "ls -l /c/inbox-lock-manager"), id="unreadable"),
        pytest.param("none", None, True, (FAULT, "sudo systemd-machine-id-setup"), id="no-machine-id"),
        pytest.param(
            "none",
            InboxLockManagerRecord("none", ""),
            True,
            (FAULT, "sudo systemd-machine-id-setup"),
            id="none-is-none",
        ),
    ],
)
def test_each_filing_record_has_its_finding(
    own: str, record: InboxLockManagerRecord | str | None, hub: bool, expected: tuple[FindingLevel, str]
) -> None:
    assert of(home_checks.assess_delivery_without_daemon(HOME, own, record, hub=hub, linux=True)) == expected


def test_daemon_does_the_filing_on_systems_other_than_linux() -> None:
    assert (
        home_checks.assess_delivery_without_daemon(
            HOME, OWN, InboxLockManagerRecord(OWN, "m1"), hub=True, linux=False
        ).level
        is WARN
    )


# -- links ------------------------------------------------------------------------------------------------------------

LAB = ExpectedHubLinks("hub")
HUB = ExpectedHubLinks(others=("lab", "desk"))
UP = LinkStatus("hub", up=True, since_s=200)
DOWN = LinkStatus("hub", since_s=7200, why="Permission denied (publickey).", next_try_s=30)
BRIDGE = (
    """ssh -o BatchMode=yes -- hub 'sh -c '"'"'"""
    """PATH="$HOME/.local/share/sot/bin:$HOME/.cargo/bin:$HOME/.local/bin:$PATH"; exec "$@"'"'"' sh """
    "sotd stdio-bridge </dev/null'"
)


@pytest.mark.parametrize(
    ("concern", "standing", "fault", "level", "fact", "step"),
    [
        (LAB, UP, "", OK, "connected to hub for 3m", ""),
        (
            LAB,
            DOWN,
            "",
            FAULT,
            "disconnected from hub for 2h: Permission denied (publickey).; next try in 30 s",
            BRIDGE,
        ),
        (
            LAB,
            DOWN.replace(why="hello refused: no", next_try_s=0),
            "",
            FAULT,
            "disconnected from hub for 2h: hello refused: no; trying again now",
            "ssh -- hub sot-tui doctor",
        ),
        (LAB, LinkStatus("hub"), "", WARN, "connecting to hub", "sot-tui doctor"),
        (
            LAB,
            LinkStatus(),
            "",
            FAULT,
            "the hub is now hub, but the background service was started with no hub: restart it",
            "sot-tui service status",
        ),
        (
            LAB,
            None,
            "",
            WARN,
            "the background service is not running, so no messages get from hub to agents here",
            "sotd run",
        ),
        (LAB, None, "it slept", WARN, "state unknown: it slept", "tail /s/events.log"),
        (HUB, LinkStatus(linked=("lab", "desk")), "", OK, "linked: lab, desk", ""),
        (
            HUB,
            LinkStatus(linked=("moon",), missing=("lab", "desk")),
            "",
            WARN,
            "not linked: lab, desk; linked: moon",
            "ssh -- lab sot-tui doctor",
        ),
        (HUB, LinkStatus(missing=("lab",)), "", WARN, "not linked: lab; linked: none", "ssh -- lab sot-tui doctor"),
        (
            HUB,
            None,
            "",
            WARN,
            "the background service is not running, so no messages get to agents on other machines",
            "sotd run",
        ),
    ],
)
def test_each_state_of_the_links_has_its_severity_and_next_step(
    concern: ExpectedHubLinks, standing: LinkStatus | None, fault: str, level: FindingLevel, fact: str, step: str
) -> None:
    what = "link" if concern.hub else "links"
    found = daemon_checks.assess_machine_links(concern, standing, fault, "/s/events.log")
    assert found == (DoctorFinding(level, what, fact, step),)


def test_linked_machine_files_no_offer_in_a_folder_not_known_to_be_local() -> None:
    found = daemon_checks.report_unwritable_inboxes("/c", OVERLAY)
    assert of(found) == (FAULT, "export SOT_COMM_HOME=/a/folder/on/a/local/disk")
    words = "is on overlay, which may not be a local disk, so messages from the hub are refused"
    assert found.fact == f"/c {words}"


# -- this machine -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("ahead", "level"), [(-7200, OK), (0, OK), (5, OK), (6, WARN), (599, WARN), (600, FAULT), (90_000, FAULT)]
)
def test_severity_depends_on_how_far_the_newest_stamp_is_ahead(ahead: float, level: FindingLevel) -> None:
    stamps = [
        TimestampFromOtherProcess("@old on far", NOW - 9),
        TimestampFromOtherProcess("@new on far", NOW + ahead),
        TimestampFromOtherProcess("the file server", NOW - 3),
    ]
    found = machine_checks.assess_clock(NOW, stamps)
    assert found.level is level
    assert ("@new on far" in found.fact) is (level is not OK)
    assert machine_checks.assess_clock(NOW, []).level is OK


def test_invalid_names_are_reported_with_their_fix() -> None:
    assert of(machine_checks.assess_host_name("box", "")) == (OK, "")
    assert of(machine_checks.assess_host_name("", "SOT_SELF_HOST='a/b' cannot be ...", is_from_variable=True)) == (
        FAULT,
        "unset SOT_SELF_HOST",
    )
    assert of(
        machine_checks.assess_host_name("", "this machine has no host name, so no declared host; set SOT_SELF_HOST")
    ) == (
        FAULT,
        "hostname",
    )
    assert of(machine_checks.assess_user_address("anna", "", "/t")) == (OK, "")
    assert of(machine_checks.assess_user_address("", "an na", "/t")) == (FAULT, "${EDITOR:-vi} /t")


def test_each_settings_warning_is_one_finding() -> None:
    assert [of(found) for found in machine_checks.assess_settings_file("/t", ("a", "b"), there=True)] == [
        (WARN, "${EDITOR:-vi} /t"),
        (WARN, "${EDITOR:-vi} /t"),
    ]
    assert machine_checks.assess_settings_file("/t", (), there=True) == (DoctorFinding(OK, "settings", "/t"),)
    absent = "/t does not exist, so the defaults apply"
    assert machine_checks.assess_settings_file("/t", (), there=False) == (
        DoctorFinding(OK, "settings", absent, quiet=True),
    )


@pytest.mark.parametrize(
    ("mount", "found", "level"),
    [
        (EXT4, folder(0o700), OK),
        (EXT4, PathStatResult(), OK),
        (None, PathStatResult(), OK),
        (EXT4.replace(fs_type="nfs4"), PathStatResult(), WARN),
        (EXT4, PathStatResult(mode=stat.S_IFREG | 0o600), FAULT),
        (EXT4, PathStatResult(error="Permission denied"), FAULT),
        (EXT4, PathStatResult(broken_symlink="/"), FAULT),
    ],
)
def test_each_condition_of_the_state_root_has_its_finding(
    mount: Mount | None, found: PathStatResult, level: FindingLevel
) -> None:
    assert machine_checks.assess_state_folder("/s", mount, found).level is level


def test_missing_state_root_is_reported_as_created_on_demand() -> None:
    assert machine_checks.assess_state_folder("/s", EXT4, folder(0o700)).fact == "/s"
    assert machine_checks.assess_state_folder("/s", EXT4, PathStatResult()).fact == "/s (created when needed)"


def test_snooze_file_is_reported_only_if_it_is_unreadable() -> None:
    assert machine_checks.assess_snooze_file("/s/aside", "") == ()
    found = DoctorFinding(WARN, "set aside", "Permission denied", "mv /s/aside /s/aside.aside")
    assert machine_checks.assess_snooze_file("/s/aside", "Permission denied") == (found,)


# -- the scripts, the boxes, the daemon -------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("found", "level", "words", "step"),
    [
        (
            ScriptsInspectionResult(ScriptsInstallState.INSTALLED, "/c/bin", "2.0"),
            OK,
            f"all {len(SCRIPTS)} in /c/bin, of 2.0",
            "",
        ),
        (
            ScriptsInspectionResult(ScriptsInstallState.MISSING, "/c/bin"),
            WARN,
            "none in /c/bin, so agents in other terminals may fail to read their messages",
            "sot-tui install",
        ),
        (
            ScriptsInspectionResult(ScriptsInstallState.INCOMPLETE, "/c/bin", "2.0", ("a", "b", "c")),
            WARN,
            "missing from /c/bin: a, b, c",
            "sot-tui install",
        ),
        (
            ScriptsInspectionResult(ScriptsInstallState.INCOMPLETE, "/c/bin", "2.0", ("a", "b", "c", "d")),
            WARN,
            "missing from /c/bin: a, b, c, …",
            "sot-tui install",
        ),
        (
            ScriptsInspectionResult(ScriptsInstallState.OTHER_VERSION, "/c/bin", "1.0", ("a",)),
            WARN,
            "those in /c/bin are from another release: VERSION says '1.0'",
            "sot-tui install",
        ),
        (
            ScriptsInspectionResult(ScriptsInstallState.FOREIGN, "/c/bin", "", ("a",)),
            WARN,
            "/c/bin has another program's scripts (a); there is no VERSION; --force replaces them",
            "sot-tui install --force",
        ),
        (
            ScriptsInspectionResult(ScriptsInstallState.UNREAD, "/c/bin", error="no"),
            FAULT,
            "/c/bin: no",
            "ls -la /c/bin",
        ),
    ],
)
def test_each_state_of_the_scripts_has_its_finding(
    found: ScriptsInspectionResult, level: FindingLevel, words: str, step: str
) -> None:
    assert machine_checks.assess_installed_scripts(found) == DoctorFinding(level, "scripts", words, step)


BOXES = MachineTopology(
    "hub", {"hub": MachineConfig(daemon=True), "lab": MachineConfig(daemon=True), "desk": MachineConfig(frontend=True)}
)


@pytest.mark.parametrize(
    ("host", "found", "told"),
    [
        ("hub", BOXES, "the hub"),
        ("lab", BOXES, "a box of the hub hub"),
        ("desk", BOXES, "a frontend of the hub hub"),
        ("moon", BOXES, ""),
        ("hub", NoRouteToMachine("no hub"), ""),
        ("hub", None, "on its own: no other machines are set up"),
    ],
)
def test_role_of_a_listed_or_unlisted_machine_is_described_in_words(
    host: str, found: MachineTopology | NoRouteToMachine | None, told: str
) -> None:
    assert daemon_checks.describe_topology_role(host, found) == told


def test_topology_finding_depends_on_whether_it_is_usable() -> None:
    edit = "${EDITOR:-vi} /t"
    assert daemon_checks.assess_hosts_file("/t", "hub", NoRouteToMachine("no hub")) == (
        DoctorFinding(FAULT, "topology", "no hub", edit),
    )
    assert daemon_checks.assess_hosts_file("/t", "moon", BOXES) == (
        DoctorFinding(FAULT, "topology", "/t does not list this machine, moon", edit),
    )
    alone = "this machine is on its own: no other machines are set up"
    assert daemon_checks.assess_hosts_file("/t", "hub", None) == (DoctorFinding(OK, "topology", alone, quiet=True),)
    assert daemon_checks.assess_hosts_file("/t", "hub", BOXES.replace(warnings=("w",))) == (
        DoctorFinding(OK, "topology", "this machine is the hub"),
        DoctorFinding(WARN, "topology", "/t: w", edit),
    )


def test_daemon_and_relay_findings_depend_on_whether_they_are_found() -> None:
    assert daemon_checks.assess_daemon("", ("odd",)) == DoctorFinding(
        FAULT, "daemon", "odd", "unset SOT_SPAWN_ENDPOINT"
    )
    assert daemon_checks.assess_daemon("unix:/r/s", ()) == DoctorFinding(OK, "daemon", "running at unix:/r/s")
    silent = daemon_checks.assess_daemon("unix:/r/s", (), NoResponse("no answer within 2s"), "7")
    said = "unix:/r/s does not answer: no answer within 2s"
    assert silent == DoctorFinding(FAULT, "daemon", said, "kill -CONT 7; kill 7")
    assert daemon_checks.assess_daemon("unix:/r/s", (), NoResponse("no answer within 2s")).step.startswith("pgrep ")
    other = daemon_checks.assess_daemon("unix:/r/s", (), NoResponse("it serves /a", hello_refused=True), "7")
    assert (other.level, other.step) == (WARN, "sot-tui info"), "one that answers is not to be killed"
    assert daemon_checks.assess_daemon("", ()).fact.startswith("not running; ")
    unset = "unset SOT_RELAY_ENDPOINT SOT_SPAWN_ENDPOINT"
    assert daemon_checks.assess_hub_endpoint("", ("odd",)) == DoctorFinding(WARN, "relay", "odd", unset)
    assert daemon_checks.assess_hub_endpoint("ssh:hub", ()) == DoctorFinding(OK, "relay", "ssh:hub")
    gone = daemon_checks.assess_hub_endpoint("unix:/r/sot-relay.sock", (), "/r/sot-relay.sock", "hub")
    fact = "unix:/r/sot-relay.sock does not exist: the socket of hub is not forwarded to this machine"
    step = "ssh -f -N -L /r/sot-relay.sock:$(ssh -- hub sotd session-socket-path sot) -- hub"
    assert gone == DoctorFinding(FAULT, "relay", fact, step)
    assert (
        daemon_checks.assess_hub_endpoint("", ()).fact
        == "this machine is the hub, and its background service is not running"
    )


# -- the notifier -----------------------------------------------------------------------------------------------------

PUSHES = PhonePushStatus(
    True, False, "/s", NotifySocketOwner(7, "daemon"), "", False, 0, LastPushResult("t", "sent", ""), ()
)
CONFIGURED = "on; sent by the background service, pid 7; last one: "
HELD_BACK = PhonePushStatus(False, False, "/s", None, "22:00-07:00", True, 2, None, ())
NO_SENDER = DoctorFinding(OK, "pushes", "off: no topic is configured", quiet=True)


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        pytest.param(PUSHES, [DoctorFinding(OK, "pushes", f"{CONFIGURED}sent at t")], id="well"),
        pytest.param(PUSHES.replace(last=None), [DoctorFinding(OK, "pushes", f"{CONFIGURED}none")], id="none-yet"),
        pytest.param(
            PUSHES.replace(last=LastPushResult("t", "not delivered", "x; cause: refused")),
            [DoctorFinding(WARN, "pushes", f"{CONFIGURED}not delivered at t (refused)", "sot-tui notify test")],
            id="failed",
        ),
        pytest.param(
            PUSHES.replace(server=None, last=None),
            [DoctorFinding(OK, "pushes", "on; sent by each agent's hooks; last one: none")],
            id="not-served",
        ),
        pytest.param(
            PUSHES.replace(disabled=True),
            [DoctorFinding(OK, "pushes", "switched off by $STEWARD_NTFY_DISABLED")],
            id="switched-off",
        ),
        pytest.param(PUSHES.replace(sender=False), [NO_SENDER], id="no-sender"),
        pytest.param(
            HELD_BACK, [NO_SENDER, DoctorFinding(OK, "quiet hours", "22:00-07:00, now; 2 held back")], id="quiet-now"
        ),
        pytest.param(
            HELD_BACK.replace(quiet_now=False, held=0),
            [NO_SENDER, DoctorFinding(OK, "quiet hours", "22:00-07:00; 0 held back")],
            id="quiet-later",
        ),
        pytest.param(
            HELD_BACK.replace(quiet_hours="", quiet_now=False, held=1),
            [NO_SENDER, DoctorFinding(OK, "quiet hours", "none; 1 held back")],
            id="held-of-earlier-hours",
        ),
        pytest.param(
            HELD_BACK.replace(held=None),
            [NO_SENDER, DoctorFinding(WARN, "quiet hours", "the held notifications cannot be read", "sot-tui info")],
            id="unreadable",
        ),
    ],
)
def test_each_state_of_the_pushes_has_its_finding(found: PhonePushStatus, expected: list[DoctorFinding]) -> None:
    assert list(notifier_checks.assess_notifications(found)) == expected


KEEPS = "; it keeps the settings it started with"
ANOTHER = "uses a different topic or token than this shell"
BY_HAND = PushSenderProcess(7, "daemon", PushTopicMatch.ELSEWHERE, "", managed=False)


@pytest.mark.parametrize(
    ("found", "here", "level", "fact", "step"),
    [
        pytest.param(
            BY_HAND, True, WARN, f"the background service (pid 7) {ANOTHER}{KEEPS}", "kill 7 && sot-tui", id="another"
        ),
        pytest.param(
            BY_HAND,
            False,
            OK,
            f"the background service (pid 7) has a topic, but this shell has none{KEEPS}",
            "",
            id="only-there",
        ),
        pytest.param(
            BY_HAND.replace(what="notifyd", sends=PushTopicMatch.NOWHERE),
            True,
            WARN,
            f"the notifyd (pid 7) has no topic, but this shell has one{KEEPS}",
            "kill 7 && sot-tui notifyd",
            id="only-here",
        ),
        pytest.param(
            BY_HAND.replace(what="dashboard", sends=PushTopicMatch.AS_HERE, settings="/o.toml"),
            False,
            WARN,
            f"the dashboard (pid 7) reads its quiet hours from /o.toml{KEEPS}, "
            "until you close it (q) and open it again",
            "sot-tui",
            id="other-settings",
        ),
        pytest.param(
            BY_HAND.replace(managed=True, settings="/o.toml"),
            True,
            WARN,
            f"the background service (pid 7) {ANOTHER} and reads its quiet hours from /o.toml{KEEPS}",
            "sot-tui service install && systemctl --user daemon-reload && systemctl --user restart sotd.service",
            id="both-of-a-service",
        ),
    ],
)
def test_process_with_another_environment_is_reported_with_how_to_restart_it(
    found: PushSenderProcess, *, here: bool, level: FindingLevel, fact: str, step: str
) -> None:
    assert notifier_checks.assess_notifier_settings_mismatch(found, here=here) == DoctorFinding(
        level, "pushes", fact, step
    )


# -- the agents -------------------------------------------------------------------------------------------------------

HOOKS = HookInstallStatus("claude", "/h/.claude/settings.json", has_folder=True, total=6)


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        pytest.param(HOOKS, (OK, ""), id="all"),
        pytest.param(HOOKS.replace(missing=6), (WARN, "sot-tui setup"), id="none"),
        pytest.param(HOOKS.replace(missing=1), (WARN, "sot-tui setup"), id="some"),
        pytest.param(HOOKS.replace(error="x"), (FAULT, "${EDITOR:-vi} /h/.claude/settings.json"), id="unreadable"),
        pytest.param(HOOKS.replace(has_folder=False, missing=6), (OK, ""), id="no-such-agent-here"),
    ],
)
def test_each_state_of_the_hooks_has_its_finding(found: HookInstallStatus, expected: tuple[FindingLevel, str]) -> None:
    assert of(hook_checks.assess_hook_installation(found)) == expected


@pytest.mark.parametrize(("missing", "stand"), [(6, "not"), (5, "only 1 of 6"), (1, "only 5 of 6")])
def test_partly_installed_hooks_are_reported_with_their_count(missing: int, stand: str) -> None:
    assert hook_checks.assess_hook_installation(HOOKS.replace(missing=missing)).fact.startswith(
        f"{stand} installed in "
    )


# -- the terminal -----------------------------------------------------------------------------------------------------

GOOD = TerminalCapabilities(is_tty=True, term="xterm-256color", true_colour=True, utf8=True, size=(120, 40))


@pytest.mark.parametrize(
    ("seen", "ascii_signs", "bad"),
    [
        pytest.param(GOOD, False, {}, id="well"),
        pytest.param(TerminalCapabilities(is_tty=False), False, {}, id="none"),
        pytest.param(GOOD.replace(term="dumb"), False, {"terminal": FAULT}, id="dumb"),
        pytest.param(GOOD.replace(term=""), False, {"terminal": FAULT}, id="no-term"),
        pytest.param(GOOD.replace(utf8=False), False, {"signs": WARN}, id="no-utf8"),
        pytest.param(GOOD.replace(utf8=False), True, {}, id="no-utf8-but-ascii"),
        pytest.param(GOOD.replace(size=(49, 40)), False, {"size": WARN}, id="too-narrow"),
        pytest.param(GOOD.replace(size=(120, 15)), False, {"size": WARN}, id="too-low"),
        pytest.param(GOOD.replace(size=(50, 20)), False, {}, id="narrow"),
        pytest.param(GOOD.replace(size=None), False, {"size": WARN}, id="unknown-size"),
        pytest.param(GOOD.replace(tmux=EnclosingTmux("3.1c", "on", {})), False, {}, id="tmux-copies"),
        pytest.param(GOOD.replace(tmux=EnclosingTmux("3.10", "external", {})), False, {}, id="default-tmux"),
        pytest.param(GOOD.replace(tmux=EnclosingTmux("3.1c", "external", {})), False, {"clipboard": WARN}, id="old"),
        pytest.param(GOOD.replace(tmux=EnclosingTmux("3.4", "off", {})), False, {"clipboard": WARN}, id="tmux-off"),
    ],
)
def test_each_level_of_terminal_support_has_its_finding(
    seen: TerminalCapabilities, ascii_signs: bool, bad: dict[str, FindingLevel]
) -> None:
    found = terminal_checks.assess_terminal(seen, ascii_signs=ascii_signs)
    assert {one.what: one.level for one in found if one.level is not OK} == bad
    assert all(bool(one.step) is (one.level is not OK) for one in found)
    assert any(one.what == "clipboard" for one in found) is bool(seen.tmux), "told where there is tmux alone"


@pytest.mark.parametrize(
    ("size", "level", "words"),
    [
        ((50, 15), WARN, "50x15 is too small"),
        ((49, 16), WARN, "49x16 is too small"),
        ((50, 16), OK, "50x16: narrow layout"),
        ((79, 24), OK, "79x24: narrow layout"),
        ((80, 23), OK, "80x23: narrow layout"),
        ((80, 24), OK, "80x24"),
    ],
)
def test_size_is_rated_correctly_at_and_just_below_each_bound(
    size: tuple[int, int], level: FindingLevel, words: str
) -> None:
    found = terminal_checks.assess_terminal(GOOD.replace(size=size), ascii_signs=False)[-1]
    assert (found.level, found.fact.startswith(words), "layout" in found.fact) == (level, True, "layout" in words)


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({}, "16 million"),
        ({"true_colour": False}, "256"),
        ({"true_colour": False, "term": "xterm"}, "16: each state also has a shape and a word"),
        ({"no_colour": True}, "none, as NO_COLOR asks: each state also has a shape and a word"),
    ],
)
def test_number_of_colours_follows_what_the_terminal_reports(changes: dict[str, object], words: str) -> None:
    found = terminal_checks.assess_terminal(GOOD.replace(**changes), ascii_signs=False)  # type: ignore[arg-type]  # names fields
    assert next(one.fact for one in found if one.what == "colours") == words
