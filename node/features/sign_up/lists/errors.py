"""What is wrong with a list, as codes. The texts are in `node/web/words/`, under `import_<code>`."""

import msgspec


class Finding(msgspec.Struct, frozen=True):
    """Something that an admin should know about a line of a list."""

    line: int  # of the file, from 1; 0: the whole file
    code: str
    values: dict[str, str] = {}
    is_skipped: bool = False  # no account is made for this line


class NotAList(Exception):
    """Nobody can be found in the file."""

    def __init__(self, code: str, line: int = 0, **values: str) -> None:
        super().__init__(code)
        self.finding = Finding(line, code, values, is_skipped=True)
