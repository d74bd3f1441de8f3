"""What the shell and the dashboard say about removing a machine."""

SECRETS_FACT = ("Deletes", "The secrets that you have sent it, such as .env and your phone's address.")
REMOVAL_FACTS = (
    ("Here", "Its agents leave the list. Lines that are open there can be planned again."),
    ("There", "Its agents and its background service keep running, and sot-tui stays installed."),
    ("Stays", "Your projects' copies, with the work that you have not fetched. To fetch that, add the machine again."),
    ("Clean up", "See “Remove a machine” in docs/guide/machines.md."),
)
