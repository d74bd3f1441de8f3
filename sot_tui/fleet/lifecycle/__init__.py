"""A task's life cycle: which phase it is in, why, and what comes next. See docs/internals/life-cycle.md.

Read it in this order:

    phases.py    the phases, their causes and the next steps
    decide.py    the facts about a task, and the one function that turns them into a phase
    start.py     the same for a task that has not started
    holds.py     the causes that keep all the waiting tasks of a kind from starting
    facts.py     where each fact comes from
    waits.py     what a task waits for, and whether that can still come
    status.py    what the rest of the product calls
    records.py   what the engine stores: where a task came from, and the user's decision about it

`merge_file.py` reads stored facts for commands that run without an engine.
"""
