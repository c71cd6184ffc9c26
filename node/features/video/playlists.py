"""HLS playlists (RFC 8216) and DASH manifests (ISO/IEC 23009-1), made from the indexes of fragmented files;
pure.

Each size of a video is one file, and so is its sound. HLS gets their fragments as byte ranges. DASH clients
read the index at the head of each file themselves.
"""

from collections.abc import Iterable, Sequence
from itertools import accumulate, pairwise
from math import ceil
from typing import TYPE_CHECKING, Final, NamedTuple

from cluster.late_imports import LateModule
from node.features.video.fragments import Index

if TYPE_CHECKING:
    from xml.sax import saxutils
else:
    saxutils = LateModule("xml.sax.saxutils")

HLS_TYPE: Final = "application/vnd.apple.mpegurl"
DASH_TYPE: Final = "application/dash+xml"
MS_PER_S: Final = 1000
SHORT_S: Final = 0.5  # a shorter fragment at the end says nothing about the bit rate
# All playlists of pictures and sound have the same target duration (RFC 8216 §6.2.4, which exempts those of
# finished captions). Only copies have longer segments than this.
TARGET_S_MIN: Final = 5
PLAYLISTS: Final = "videos/{post}/{media}"  # behind /media/; signatures name it
HLS: Final = "master.m3u8"
DASH: Final = "manifest.mpd"


class Segments(NamedTuple):
    """The segments of a file that does not exist yet: how long each is shown, in seconds, and the URL of the
    head. That of a segment has its number between `before` and `after`."""

    seconds: Sequence[float]
    head: str
    before: str
    after: str


class Source(NamedTuple):
    """A file, with the URLs of the file and of its playlist. Without a file there are `segments`."""

    head: Index
    file: str
    playlist: str
    segments: Segments | None = None

    @property
    def seconds(self) -> float:
        return sum(self.segments.seconds) if self.segments else self.head.seconds


class Captions(NamedTuple):
    language: str  # BCP 47
    label: str
    playlist: str


def target_s(indexes: Iterable[Index]) -> int:
    """Return the target duration for the playlists of these files."""
    longest = (max(fragment.duration for fragment in index.fragments) / index.timescale for index in indexes)
    return max([TARGET_S_MIN, *map(ceil, longest)])


def media_playlist(index: Index, url: str, target: int = 0) -> str:
    """Return the HLS playlist of one file. `target`: the target duration of its video."""
    lines = [
        "#EXTM3U",
        "#EXT-X-VERSION:7",
        f"#EXT-X-TARGETDURATION:{max(target, target_s([index]))}",
        "#EXT-X-PLAYLIST-TYPE:VOD",
        "#EXT-X-INDEPENDENT-SEGMENTS",
        f'#EXT-X-MAP:URI="{url}",BYTERANGE="{index.head_size}@0"',
    ]
    for fragment in index.fragments:
        lines += [
            f"#EXTINF:{fragment.duration / index.timescale:.6f},",
            f"#EXT-X-BYTERANGE:{fragment.size}@{fragment.offset}",
            url,
        ]
    return "\n".join([*lines, "#EXT-X-ENDLIST", ""])


def early_playlist(segments: Segments, target: int = TARGET_S_MIN) -> str:
    """Return the HLS playlist of segments that are made now, or on request."""
    lines = [
        "#EXTM3U",
        "#EXT-X-VERSION:7",
        f"#EXT-X-TARGETDURATION:{max(target, ceil(max(segments.seconds)))}",
        "#EXT-X-PLAYLIST-TYPE:VOD",
        "#EXT-X-INDEPENDENT-SEGMENTS",
        f'#EXT-X-MAP:URI="{segments.head}"',
    ]
    for number, length in enumerate(segments.seconds):
        lines += [f"#EXTINF:{length:.6f},", f"{segments.before}{number}{segments.after}"]
    return "\n".join([*lines, "#EXT-X-ENDLIST", ""])


def captions_playlist(seconds: float, url: str) -> str:
    """Return the HLS playlist of a WebVTT file, which is one segment."""
    lines = ["#EXTM3U", f"#EXT-X-TARGETDURATION:{max(1, ceil(seconds))}", "#EXT-X-PLAYLIST-TYPE:VOD"]
    return "\n".join([*lines, f"#EXTINF:{seconds:.3f},", url, "#EXT-X-ENDLIST", ""])


def master_playlist(sizes: Sequence[Source], sound: Source | None, captions: Sequence[Captions] = ()) -> str:
    """Return the HLS playlist that names the others. Players start with the first size."""
    lines = ["#EXTM3U", "#EXT-X-VERSION:7", "#EXT-X-INDEPENDENT-SEGMENTS"]
    peak, mean, codecs, attributes = 0, 0, "", ""
    if sound is not None:
        peak, mean = bit_rates(sound.head)
        codecs, attributes = f",{sound.head.track.codec}", ',AUDIO="sound"'
        lines.append(
            '#EXT-X-MEDIA:TYPE=AUDIO,GROUP-ID="sound",NAME="sound",DEFAULT=YES,AUTOSELECT=YES,'
            f'URI="{sound.playlist}"'
        )
    names: set[str] = set()
    for text in captions:
        name = _plain(text.label)
        while name in names:  # §4.3.4.1.1
            name += f" ({_plain(text.language)})"
        names.add(name)
        attributes = (',AUDIO="sound"' if sound else "") + ',SUBTITLES="captions"'
        lines.append(
            f'#EXT-X-MEDIA:TYPE=SUBTITLES,GROUP-ID="captions",NAME="{name}",DEFAULT=NO,'
            f'AUTOSELECT=YES,LANGUAGE="{_plain(text.language)}",URI="{text.playlist}"'
        )
    for size in sizes:
        own_peak, own_mean = bit_rates(size.head)
        track = size.head.track
        lines += [
            f"#EXT-X-STREAM-INF:BANDWIDTH={own_peak + peak},AVERAGE-BANDWIDTH={own_mean + mean},"
            f'RESOLUTION={track.width}x{track.height},CODECS="{track.codec}{codecs}"{attributes}',
            size.playlist,
        ]
    return "\n".join([*lines, ""])


def manifest(sizes: Sequence[Source], sound: Source | None) -> str:
    """Return the DASH manifest."""
    seconds = max(track.seconds for track in (*sizes, *([sound] if sound else [])))
    profile = "live" if any(size.segments for size in sizes) else "on-demand"  # how segments are found
    sets = _adaptation_set("video", sizes)
    if sound is not None:
        sets += _adaptation_set("audio", [sound])
    return (
        '<?xml version="1.0" encoding="UTF-8"?>\n'
        f'<MPD xmlns="urn:mpeg:dash:schema:mpd:2011" profiles="urn:mpeg:dash:profile:isoff-{profile}:2011" '
        f'type="static" minBufferTime="PT4S" mediaPresentationDuration="PT{seconds:.3f}S">'
        f"<Period>{sets}</Period></MPD>\n"
    )


def _adaptation_set(kind: str, sources: Sequence[Source]) -> str:
    representations = ""
    for number, source in enumerate(sources):
        index = source.head
        size = f' width="{index.track.width}" height="{index.track.height}"' if kind == "video" else ""
        end = index.head_size + index.index_size - 1
        places = (
            f'<BaseURL>{_text(source.file)}</BaseURL><SegmentBase indexRange="{index.head_size}-{end}">'
            f'<Initialization range="0-{index.head_size - 1}"/></SegmentBase>'
        )
        representations += (
            f'<Representation id="{kind}{number}" bandwidth="{bit_rates(index)[0]}" '
            f'codecs="{index.track.codec}"{size}>'
            f"{_template(source.segments) if source.segments else places}</Representation>"
        )
    return (
        f'<AdaptationSet contentType="{kind}" mimeType="{kind}/mp4" subsegmentAlignment="true" '
        f'subsegmentStartsWithSAP="1">{representations}</AdaptationSet>'
    )


def _template(segments: Segments) -> str:
    """Return where a DASH client finds segments that are files of their own."""
    ends = [round(MS_PER_S * end) for end in accumulate(segments.seconds, initial=0.0)]
    times = "".join(f'<S d="{end - start}"/>' for start, end in pairwise(ends))
    return (
        f'<SegmentTemplate timescale="{MS_PER_S}" startNumber="0" initialization="{_text(segments.head)}" '
        f'media="{_text(segments.before)}$Number${_text(segments.after)}"><SegmentTimeline>{times}</SegmentTimeline>'
        "</SegmentTemplate>"
    )


def bit_rates(index: Index) -> tuple[int, int]:
    """Return the highest and the average bit rate, measured from the fragments: encoders exceed their
    limit."""
    scale = index.timescale
    rates = [8 * fragment.size * scale // max(1, fragment.duration) for fragment in index.fragments]
    lasting = [
        rate
        for rate, fragment in zip(rates, index.fragments, strict=True)
        if fragment.duration >= SHORT_S * scale or len(rates) == 1
    ]
    total = 8 * sum(fragment.size for fragment in index.fragments) * scale
    return max(lasting or rates), total // max(1, sum(fragment.duration for fragment in index.fragments))


def _plain(text: str) -> str:
    """Return a text for a quoted string, which cannot have quotes and line breaks (RFC 8216 §4.2)."""
    return "".join("'" if char == '"' else " " if char in "\r\n" else char for char in text)


def _text(text: str) -> str:
    return saxutils.quoteattr(text)[1:-1]
