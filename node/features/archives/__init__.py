"""Archives of accounts: exports, and imports of archives of this and other networks.

An archive is a ZIP file with the originals, texts and settings of an account. Its documents are stored as a
*plan*; the originals are sent from the blobs, so an archive has no second copy of them.

| module | |
|---|---|
| `zip_format` | the bytes of a ZIP file around its contents |
| `documents` | the JSON documents of an archive, for exports and imports |
| `sections` | everything else that is stored about a person: one function for each kind of rows |
| `builder` | makes archives in the background |
| `file_checksums` | computes the checksums that ZIP files need |
| `plan` | which bytes of a ZIP file are where, to send any part of it |
| `downloads`, `bundle` | ZIP files with the photos of a post or profile, made while they are sent |
| `formats/` | recognises the documents of archives, and makes posts of them |
| `linked_photos` | fetches photos that an archive only links to |
| `imported_media` | has the variants of imported photos made while the node has time |
"""
