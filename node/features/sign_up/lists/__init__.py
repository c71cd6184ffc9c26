"""Lists of people as schools and clubs save them: CSV files from spreadsheets and office programs.

| module | what it does |
|---|---|
| `decoding.py` | finds the character set of a file |
| `columns.py` | recognises headings in the included languages |
| `names.py` | divides whole names, and recognises rows that are no people |
| `reading.py` | finds the people in a file, and names each problem with its line |
| `usernames.py` | proposes usernames |
| `writing.py` | writes CSV that no spreadsheet takes for formulas |
"""
