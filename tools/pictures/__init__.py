"""Generates the recording and the screenshots that the README and the guide show.

Each shows the real app with a real engine, driven by keys, in a temporary folder. The clock is frozen and the machine's
identity is fixed, so the output is the same on every machine. The agents are simulated: their status reports have
Claude Code's format, and the product's own reader takes titles, activities and answers from their transcripts. A
night's results are simulated too, since they would carry real times and commits.

`day_data`, `terminals`, `evening_data` and `morning_data` hold what is shown. `driver` opens the dashboard on that,
`review_scenes`, `day_scenes` and `night_scenes` press the keys, and `svg` draws the result. `__main__` lists the
pictures.
"""
