"""Finds EXIF, XMP, IPTC and maker notes in the files of photos. Runs without a codec."""
