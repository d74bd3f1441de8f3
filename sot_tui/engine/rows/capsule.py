"""The capsule's entry point. Capsules outlive an upgrade and are recognised by this module's name, so it must stay."""

from sot_tui.engine.terminals.capsule.main import main

if __name__ == "__main__":
    main()
