"""Mail to users: `mailer.py` writes it, `sender.py` gives it to the site's mail server.

Everything else works without a mail server, and `Mailer` says whether there is one.
"""
