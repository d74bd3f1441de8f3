"""The capsule's entry point. Every release starts a capsule, and recognises a running one, by this module's name."""

from sot_tui.engine.terminals.capsule.main import main

if __name__ == "__main__":
    main()
