"""The page that `sot-tui web` serves: a terminal in the browser, with a key bar for touch screens."""
