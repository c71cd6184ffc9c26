"""The discovery index of a node: search, hashtags, and what explore pages and rankings are computed from.

Each node has the rows of all partitions, so each builds its own index, in an SQLite file under
`cache/discovery`. It is never part of a backup, and is built again if it is missing.

    commits ─ change streams ─▶ index.py: a thread ─▶ index_file.py: one database ─▶ features
                                                                                      │
    requests ─▶ index.py: reading threads ─▶ queries ─▶ ids ─▶ node/social/visibility.py ─▶ responses

The index only finds ids. Who may see them is decided from the rows, when they are read.

To add tables, write a `Feature` (`index_part.py`) and add it to FEATURES in `index_parts.py`.
"""
