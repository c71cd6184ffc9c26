"""Tells caches of values whether the rows that are being read are the newest ones, and complete; pure.

Only a node that lacks partitions ever says no, or one that watches what a request reads
(`cluster.routing.footprint`). The state belongs to the code that runs now: it is reset before the event loop
runs another task.
"""


class Exactness:
    # Whether results may be cached, and cached results be used. Not after a guess, and not for rows that a
    # notice may have overtaken, whose changes the caches have already processed.
    is_exact = True
    is_guess = False  # a row that is not here has passed for absent


exactness = Exactness()
