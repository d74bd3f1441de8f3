"""The colours that a dashboard last reported, in `tui/colours.json`.

Agents ask for them as they start, when no dashboard shows their terminal yet. So each new capsule reads this file.
"""

from collections.abc import Mapping

from msgspec.structs import asdict

from sot_tui.base import config, paths
from sot_tui.base.json_file import JsonFile
from sot_tui.wake.default_colours import DARK, LIGHT, DefaultColours
lazy from sot_tui.base.disk import Disk

_LIGHT_THEME_ENDINGS = ("-light", "-latte", "-dawn")
"""Only a dashboard has the themes themselves."""


def store_colours(disk: Disk, environ: Mapping[str, str], colours: DefaultColours) -> None:
    """Raises OSError."""
    file = _open_file(disk, environ)
    fields = {**asdict(colours), "setting": _read_theme_setting(disk, environ)}
    if not fields.items() <= file.read_fields_or_empty().items():
        file.write(fields)


def read_colours(disk: Disk, environ: Mapping[str, str]) -> DefaultColours:
    """Return the stored colours. If there are none, or the `theme` setting has changed since, go by that."""
    fields = _open_file(disk, environ).read_fields_or_empty()  # untyped, because a capsule loads no codec
    stored = DefaultColours(str(fields.get("text")), str(fields.get("background")))
    setting = _read_theme_setting(disk, environ)
    if stored.is_valid and fields.get("setting") == setting:
        return stored
    return LIGHT if setting.endswith(_LIGHT_THEME_ENDINGS) else DARK


def _read_theme_setting(disk: Disk, environ: Mapping[str, str]) -> str:
    """Return the theme in the settings file. The engine and a capsule share that file, but not their variables."""
    settings = config.load_config(environ, disk)
    return settings.get_str("theme") if settings.sources["theme"] is config.SettingSource.FILE else ""


def _open_file(disk: Disk, environ: Mapping[str, str]) -> JsonFile:
    return JsonFile(disk, f"{paths.tui_state_folder(environ)}/colours.json")
