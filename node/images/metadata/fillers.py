"""Recognises what cameras, programs and agencies write into the fields for titles and captions."""

import re
from collections.abc import Iterable
from typing import Final

_MAKERS: Final = (
    "agfa|benq|canon|casio|epson|fuji|fujifilm|ge|hp|jvc|kodak|konica|kyocera|leica|lg|minolta|nikon|olympus|om|"
    "panasonic|pentax|polaroid|praktica|ricoh|rollei|samsung|sanyo|sigma|sony|toshiba|vivitar"
)
_DEVICE: Final = "digital|still|video|camera|camcorder|dsc|csc|pictures?|image|system"
_EDITION: Final = (
    r"photoshop|lightroom|classic|elements|express|imageready|mobile|pro|cc|cs\d?|for|mac|windows|ios|android"
)
# Each pattern must match the whole text.
_FILLERS: Final = (
    r"(?!\w+ (?-i:[Pp]ictures?)$)"  # "Polaroid pictures"
    rf"(?:(?:{_MAKERS}) )+(?:(?:{_DEVICE}) ?)+|(?-i:{_MAKERS.upper()})|(?-i:(?:[A-Z]+ )?DIGITAL CAMERA)",
    r"digital (?:still ?)?(?:camera|image)|dsc|camera|jpe?g|picture|image|my beautiful picture",
    r"default|unknown|none|null|\(null\)|undefined|n/a|no (?:title|description|comment)|screenshot",
    r"(?:user ?)?comments?|(?:image ?)?description|binary comment|(?:charset=)?\"?(?:ascii|unicode)\"?",
    r"exif[_ ]?jpe?g\w*|exif[_ ]image|[\s0?_.*=-]*|<[^<>]*(?:samsung|digimax|kenox|vluu)[^<>]*>",
    r"dcf \d\.\d|gcm_tag|(?:\w++: ?-?\d++ ){4}.*",
    # Phones name their modes.
    r"(?-i:(?:dav|cof|sdr|hdr|hdrpl|mde|rhdr|nor|ozn|oznor|bty|btf|fbt|rbt|rpt|ptr|edf|edh|dig|smart|qrf)"
    r"(?:_\w+|[A-Z]{2}|mdn|hdr)?)|(?:oplus|oppo)_\d+|mediatek camera application|(?:lavc|aedc)[\d.]+",
    # Files.
    r"(?:dcim[\\/]|[a-z]:\\).*|\S+\.(?:jpe?g|tiff?|png|heic|dng)|_?(?:img|dsc[fn]?|dji|gopr|pxl)[_\d-]{4,}",
    r"p[\da-c]\d{6}|untitled(?:[-_ ]?\d{1,3})?",
    # Programs.
    r"(?:created|processed|made|edited|optimi[sz]ed|compressed|scanned|generated|file written) (?:with|by) "
    r"(?:the )?(?:gimp|vsco|snapseed|adobe|photoshop|picsart|canva|inkscape|krita|"
    r"jpeg[\w-]*+|vuescan|moldiv|ezgif)"
    rf"(?:[ ®™¨?.,(]++(?:{_EDITION}|v?\d[\w.]*+|com\b.*|https?:\S++|with \S+ preset|on a mac))*+[®™.)]*",
    r"intel\(r\) (?:ipp )?jpeg .*|hisilicon (?:balong|k3)|optimized by jpegmini.*|handmade software, inc.*",
    r"jpeg encoder copyright.*|u-lead systems.*|(?:creator: xv|scannermaker:|file source:) .*",
    r"(?:0|v\d+)(?:\.\d+){2,3}|\d\.\d+\.\d{3}",  # versions, but no dates
    r"processed with vscocam.*|creator: gd-jpeg.*|lead technologies inc.*",
    r"acd systems digital imaging|applemark",
    # Data, which may have a place or a serial number in it.
    r"\{\s*\".*|<\?xml.*|(?=.*\d)[0-9a-f-]{16,}|\S*\ufffd.*",
    r"maker:\w*,date:.*|xr:d:.*",
    r"(?!(?:.*[\s;,])?(?:film|dev|developer) ?=)"  # notes from the darkroom
    r"(?:[\w.-]++ ?= ?[^\s;,=]*+[\s;,]++){2}[\w.-]+ ?=.*",
    r"(?:[\w -]++: ?(?:[-\d.]++|null); ?\n?){2}.*",
    r".*\b(?:fileterIntensity|sceneMode|cct_value|hw-remosaic):.*",
)
_FILLER: Final = re.compile("|".join(_FILLERS), re.IGNORECASE | re.DOTALL)
_JOB_NUMBER: Final = re.compile(r"(?:[A-Z]{1,4}[-_ ]?)?\d{6,}")
_REFERENCES: Final = (
    r".*\d{5}.*|[\W\d_]+",
    r"(?=.*[\d_])[!-~]+",  # "BER104", "bridge_opening"
    r"(?=.*[-/])[A-Z\d/ -]+",  # the slug of a story: "GERMANY-BRIDGE/OPENING"
    r"(?:[A-Z]{1,4}|(?i:job|ref|id|no|nr|order|image|photo))\W{1,3}\d[\d/. -]*",
)
_REFERENCE: Final = re.compile("|".join(_REFERENCES), re.DOTALL)


def is_reference(title: str, *, has_headline: bool) -> bool:
    """Return whether a title only identifies the photo in an agency. Without a headline that could take its
    place, it must be an evident number."""
    return (_REFERENCE if has_headline else _JOB_NUMBER).fullmatch(title) is not None


def is_filler(text: str, device_names: Iterable[str]) -> bool:
    """Return whether no person wrote this cleaned text. `device_names` are maker, model and software."""
    device = set(" ".join(device_names).lower().split())
    words = set(text.lower().split())
    names_device = (
        bool(words & device)
        and words <= device | set(_DEVICE.split("|"))
        and not (text.isalpha() and text.istitle())
    )  # "Apple"
    return names_device or _FILLER.fullmatch(text) is not None
