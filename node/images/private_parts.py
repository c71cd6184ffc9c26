"""The error of all modules that remove private data."""


class UnknownStructure(Exception):
    """The file has parts whose content is unknown, so it may contain private data."""
