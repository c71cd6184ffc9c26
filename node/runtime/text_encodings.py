"""Finds the encoding of files that people save with editors and spreadsheets, which name none; pure.

A byte-order mark decides, then the zero bytes of UTF-16, then valid UTF-8. Other files are read in each older
encoding, and the reading with the fewest faults wins. charset-normalizer rates how garbled a reading is. It
cannot tell `Jiří` from `Jiøí` in a few lines, so letters also count as faults if the language lacks them, or
if they stand where none of its words has them. A file whose best readings are equally good is refused.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from itertools import filterfalse
from typing import Final, NamedTuple
from unicodedata import category, name, normalize

from node.runtime.text_input import NotText, decode, marked_encoding

WESTERN: Final = ("cp1252", "mac_roman", "cp850", "iso8859_15")
CENTRAL: Final = ("cp1250", "iso8859_2", "cp852", "mac_latin2")
BALTIC: Final = ("cp1257", "iso8859_4", "cp775")
TURKISH: Final = ("cp1254", "cp857", "mac_turkish")
CYRILLIC: Final = ("cp1251", "koi8_u", "cp866", "iso8859_5", "mac_cyrillic")
ARABIC: Final = ("cp1256", "iso8859_6")


class Alphabet(NamedTuple):
    """How some languages are written. `encodings` begin with that of Windows. `frequent` and `rare` are the
    small letters beyond ASCII."""

    languages: str
    encodings: tuple[str, ...]
    frequent: str
    rare: str = ""


ALPHABETS: Final = (
    Alphabet("en", WESTERN, "", "é"),
    Alphabet("de lb", WESTERN, "äöüß", "é"),
    Alphabet("fr", WESTERN, "éèàçêëîï", "âôùûœÿ"),
    Alphabet("es gl eu", WESTERN, "áéíóúñ", "ü"),
    Alphabet("pt", WESTERN, "áãçéêíóú", "àâôõ"),
    Alphabet("it", WESTERN, "àèéìòù"),
    Alphabet("ca", WESTERN, "àçéèíòóú", "ïü"),
    Alphabet("nl af", WESTERN, "ëé", "ïèêöü"),
    Alphabet("da no nb nn", WESTERN, "æøå", "é"),
    Alphabet("sv fi", WESTERN, "äöå", "éšž"),
    Alphabet("is fo", WESTERN, "áðéíóúæö", "þýø"),
    Alphabet("sq", (*CENTRAL, *WESTERN), "ëç"),
    Alphabet("cs", CENTRAL, "áčéěířšůýž", "ďňóťú"),
    Alphabet("sk", CENTRAL, "áčéíľšťúýž", "äďĺňóôŕ"),
    Alphabet("pl", CENTRAL, "ąćęłńóśż", "ź"),
    Alphabet("hu", CENTRAL, "áéíóöőúüű"),
    Alphabet("ro", (*CENTRAL, "iso8859_16"), "ăâîşţșț"),
    Alphabet("et", (*BALTIC, "cp1252"), "äöü", "õšž"),
    Alphabet("lt", BALTIC, "ąčėįšūųž", "ę"),
    Alphabet("lv", BALTIC, "āēīņšū", "čģķļž"),
    Alphabet("tr az", TURKISH, "çğıöşüİ", "âîû"),
    Alphabet("vi", ("cp1258",), "àáâãèéêìíòóôõùúýăđĩũơư" + "".join(map(chr, range(0x1EA1, 0x1EFA, 2)))),
    Alphabet("ru kk mn", CYRILLIC, "абвгдезийклмнопрстучыья", "ёжфхцшщъэю"),
    Alphabet("uk be", CYRILLIC, "абвгдезиійклмнопрстучья", "ґєжїфхцшщюёўыэ"),
    Alphabet("bg", CYRILLIC, "абвгдезиклмнопрстучъя", "жйфхцшщью"),
    Alphabet("sr mk bs", CYRILLIC, "абвгдезијклмнопрстућ", "ђжљњфхцчџшѓѕќ"),
    Alphabet("hr sl bs sr", CENTRAL, "čćđšž"),
    Alphabet("el", ("cp1253", "iso8859_7", "cp737", "mac_greek"), "αάγδεέηήιίκλμνοόπρσςτυύω", "βζθξφχψώϊϋΐΰ"),
    Alphabet("he yi", ("cp1255", "cp862"), "אבדהוחיכלמםנןעפקרשת", "גזטךסףצץ"),
    Alphabet("ar fa ur", ARABIC, "اأبةتجحدرسعفقكلمنهويکی", "ءآؤإئثخذزشصضطظغىپچژگٹڈڑںھہے"),
    Alphabet("th", ("cp874",), "กขคงจชดตทนบปพมยรลวสหอะัาำิีืุูเแโใไ็่้์", "ฆฉซญฎฏฐฑฒณถธผฝฟภฤศษฬฮฯึๆ๊๋"),
    Alphabet("ja", ("cp932", "euc_jp"), ""),
    Alphabet("zh", ("gb18030",), ""),
    Alphabet("zh", ("cp950",), ""),
    Alphabet("ko", ("cp949",), ""),
)
SAME_LETTERS: Final = {  # other codes, also of related languages
    "de": "deu ger gsw nds", "fr": "fra fre", "es": "spa", "pt": "por", "it": "ita", "nl": "nld dut",
    "da": "dan nor", "sv": "swe fin", "en": "eng", "cs": "ces cze", "sk": "slk slo", "pl": "pol", "hu": "hun",
    "ro": "ron rum mo", "hr": "hrv slv", "sr": "srp bos sh hbs cnr", "tr": "tur", "ru": "rus ky tt",
    "uk": "ukr", "bg": "bul", "el": "ell gre", "he": "heb iw ji", "ar": "ara", "ja": "jpn", "ko": "kor",
    "zh": "zho chi cmn yue",
}  # fmt: skip
# East Asian standards put their frequent characters first: the standard, and the codes of those.
FREQUENT_CODES: Final = {
    "cp932": ("euc_jp", b"\xa1", b"\xd0"),
    "gb18030": ("gb2312", b"\xa1", b"\xd8"),
    "cp950": ("big5", b"\xa1", b"\xc6\x80"),
    "cp949": ("euc_kr", b"\xa1", b"\xc9"),
}
SHOWN: Final = {  # by the beginning of a codec's name
    "cp125": "Windows-125", "cp874": "Windows-874", "cp932": "Shift JIS", "cp949": "EUC-KR", "cp950": "Big5",
    "cp": "MS-DOS ", "mac_": "Mac ", "iso8859_": "ISO 8859-", "koi8_u": "KOI8", "euc_jp": "EUC-JP",
    "gb": "GB",
}  # fmt: skip
PUNCTUATION: Final = frozenset("‘’‚“”„«»‹›–—…¡¿€£°©®™§·•´ºª½²×\xa0\xad،؛؟־\u200e\u200f\u200c")
SIGNS: Final = frozenset("¢¥±¼¾÷‰†№³µ")  # that stand next to numbers
CAPITALS: Final = "ÀÁÂÄÅÆÇÈÉÊÍÎÑÓÔÖØÚÜÞ"
IN_WORDS: Final = frozenset("’\xa0،؛؟־\u200c")  # may stand between two letters
SELDOM_IN_WORDS: Final = frozenset("´–—…·\xad")
EAST_ASIAN: Final = ("CJK", "HIRAGANA", "KATAKANA", "HANGUL")  # scripts
UNCOMMON: Final = ("et", "is fo", "sq", "vi")  # their letters would explain many wrong readings
VOWELS: Final = frozenset("aeiouyæøœı")
FINAL_LETTERS: Final = frozenset("ςךםןףץة")
WORD: Final = re.compile(rb"[^\s;,<>]{1,200}")  # no encoding has these bytes within a character
HIGH_BYTES: Final = re.compile(rb"([\x80-\xff]+)")
SAMPLE_BYTES_MAX: Final = 1500  # of different words that are rated; as many again of those in UTF-8
ZEROS_SHARE: Final = 10  # at least each tenth byte of UTF-16 is zero: digits, separators and line ends

# The weights of faults.
RARE: Final = 0.3  # a rare letter, or an unusual neighbour
FOREIGN: Final = 0.8  # a letter of another language with the same script
WRONG: Final = 2.0  # what no word has
UNUSUAL_ENCODING: Final = 0.15  # once; several times for the later encodings of an alphabet
CAPITAL: Final = 0.03  # within a word; KOI8 and Windows-1251 exchange small and capital letters
MESS: Final = 0.3  # for each character beyond ASCII, in a text that is garbled throughout
MESS_ANY: Final = 100.0  # a threshold with which charset-normalizer rates every text
FAULTS_MAX: Final = 1.1  # for each character beyond ASCII
SAFE_LEAD: Final = 0.1  # of the best reading over the next one
CLEAR_LEAD: Final = 1.0
USUAL_LEAD: Final = 1.0  # of another reading over that in the usual encoding, where nobody can be asked


class Reading(NamedTuple):
    """`encoding` is its name for people. `doubt`: a word of the text, and how another encoding that fits
    nearly as well has it."""

    text: str
    encoding: str
    is_guess: bool = False
    doubt: tuple[str, str] | None = None


class UnknownEncoding(NotText):
    """The file is in an older encoding, but no reading of it is safe."""


def read_text(raw: bytes, language: str = "") -> Reading:
    """Decode a file. `language` (BCP 47) is that of its text, if it is known. Raises NotText."""
    if marked := marked_encoding(raw):
        return Reading(decode(raw), marked.upper().removesuffix("-LE").removesuffix("-BE"))
    if b"\0" in raw:
        even, odd = raw[::2].count(0), raw[1::2].count(0)
        if max(even, odd) * ZEROS_SHARE >= len(raw):
            with suppress(UnicodeDecodeError):
                if "\0" not in (text := raw.decode("utf-16-be" if even > odd else "utf-16-le")):
                    return Reading(text, "UTF-16")
        raise NotText("this is no text in UTF-8 or UTF-16; save it as UTF-8")
    with suppress(UnicodeDecodeError):
        if raw.isascii() and b"\x1b$B" in raw:
            return Reading(raw.decode("iso2022_jp_ext"), "ISO-2022-JP")
        return Reading(raw.decode(), "UTF-8")
    return _guess(raw, language.partition("-")[0].lower())


class _Candidate(NamedTuple):
    faults: float
    codec: str
    is_mixed: bool  # with UTF-8: a part of the file was added with another editor
    sample: str

    @property
    def is_garbled(self) -> bool:
        return self.faults > FAULTS_MAX * sum(not char.isascii() for char in self.sample) + FOREIGN


def _guess(raw: bytes, language: str) -> Reading:
    words = dict.fromkeys(word for word in WORD.findall(raw) if not word.isascii())
    sample = b" ".join((_sample(filterfalse(_is_utf8, words)), _sample(filter(_is_utf8, words))))
    code = next((code for code, others in SAME_LETTERS.items() if language in others.split()), language)
    alphabets = [alphabet for alphabet in ALPHABETS if code in alphabet.languages.split()] or list(ALPHABETS)
    if language:  # foreign names are no reason against Windows-1252
        alphabets = [
            alphabet._replace(rare=alphabet.rare + CAPITALS * (alphabet.encodings == WESTERN))
            for alphabet in alphabets
        ]
    candidates = sorted(_candidates(raw, sample, alphabets))
    if not candidates or candidates[0].is_garbled:
        fitting = f"that fits the language {language!r}" if language else "that is known here"
        raise UnknownEncoding(f"the text is neither in UTF-8 nor in an encoding {fitting}; save it as UTF-8")
    best = candidates[0]
    rival = next((candidate for candidate in candidates if candidate.sample != best.sample), None)
    doubt = None
    if rival is not None and rival.faults < best.faults + CLEAR_LEAD:
        pairs = zip(best.sample.split(" "), rival.sample.split(" "), strict=False)
        doubt = next(((word[:40], other[:40]) for word, other in pairs if word != other), None)
        if doubt and rival.faults < best.faults + SAFE_LEAD:
            unclear = f"{doubt[0]!r} may also be {doubt[1]!r}"
            raise UnknownEncoding(f"the text is in an older encoding, in which {unclear}; save it as UTF-8")
    return Reading(_decoded(raw, best.codec, best.is_mixed), _shown(best.codec), True, doubt)


def likely_encoding(raw: bytes, codecs: Sequence[str]) -> str:
    """Return the codec of a short text that is not Unicode, and cannot be refused. It is the first of
    `codecs`, unless another one is clearly better."""
    sample = _sample(dict.fromkeys(word for word in WORD.findall(raw) if not word.isascii()))
    candidates = sorted(
        candidate
        for candidate in _candidates(sample, sample, list(ALPHABETS))
        if candidate.codec in codecs and not candidate.is_mixed
    )
    usual = next((candidate for candidate in candidates if candidate.codec == codecs[0]), None)
    best = next((candidate for candidate in candidates if not candidate.is_garbled), None)
    if best is None or (usual and usual.faults < best.faults + USUAL_LEAD):
        return codecs[0]
    return best.codec


def _sample(words: Iterable[bytes]) -> bytes:
    sample = b""
    for word in words:
        if len(sample) > SAMPLE_BYTES_MAX:
            break
        sample += word + b" "
    return sample


def _candidates(raw: bytes, sample: bytes, alphabets: list[Alphabet]) -> Iterator[_Candidate]:
    """Return the readings in all encodings that have each byte of the file."""
    files = {False: raw}
    if any(map(_is_utf8, HIGH_BYTES.findall(sample))):
        files[True] = HIGH_BYTES.sub(lambda run: b"" if _is_utf8(run[0]) else run[0], raw)
    for codec in dict.fromkeys(codec for alphabet in alphabets for codec in alphabet.encodings):
        for is_mixed, old in files.items():
            try:
                old.decode(codec)
            except UnicodeDecodeError:
                continue
            text = _decoded(sample, codec, is_mixed)
            letters = Counter(char for char in text if not char.isascii())
            faults = min(
                _letter_faults(letters, alphabet) + _unusual(codec, alphabet)
                for alphabet in alphabets
                if codec in alphabet.encodings
            )
            faults += _place_faults(text) + _mess(text) * letters.total() + is_mixed * UNUSUAL_ENCODING
            yield _Candidate(faults, codec, is_mixed, text)


def _is_utf8(raw: bytes) -> bool:
    return "\ufffd" not in raw.decode(errors="replace")


def _decoded(raw: bytes, codec: str, is_mixed: bool) -> str:
    if is_mixed:
        parts = HIGH_BYTES.split(raw)
        return "".join(part.decode("utf-8" if _is_utf8(part) else codec, "replace") for part in parts)
    return normalize("NFC", raw.decode(codec, "replace"))


def _shown(codec: str) -> str:
    start = next(start for start in SHOWN if codec.startswith(start))
    return SHOWN[start] + codec.removeprefix(start).title()


# --- faults --------------------------------------------------------------------------------------------
def _mess(text: str) -> float:
    """Return the faults for each character beyond ASCII, by how garbled the text looks."""
    from charset_normalizer import from_bytes  # slow to import, and rarely needed

    match = from_bytes(text.encode(), cp_isolation=["utf_8"], threshold=MESS_ANY).best()
    return MESS * (min(match.chaos, 1.0) if match else 1.0)


def _unusual(codec: str, alphabet: Alphabet) -> float:
    place = alphabet.encodings.index(codec)
    steps = 2 * bool(place) + place + (codec not in WESTERN) * (1 + bool(place))
    return UNUSUAL_ENCODING * steps + RARE * (alphabet.languages in UNCOMMON)


def _letter_faults(letters: Counter[str], alphabet: Alphabet) -> float:
    return sum(count * _letter_fault(char, alphabet) for char, count in letters.items())


def _letter_fault(char: str, alphabet: Alphabet) -> float:
    if char in PUNCTUATION or char in alphabet.frequent or char.lower() in alphabet.frequent:
        return 0
    if char in SIGNS or char in alphabet.rare or char.lower() in alphabet.rare:
        return RARE
    if codes := FREQUENT_CODES.get(alphabet.encodings[0]):
        standard, first, end = codes
        if not first <= (code := char.encode(standard, "ignore")) < end or len(code) > 2:
            return WRONG
        return RARE / 2 if _script(char) == "CJK" else 0 if _script(char) in (*EAST_ASIAN, "") else RARE
    return FOREIGN if _script(char) == _script(alphabet.frequent[:1] or "a") else WRONG


@cache
def _script(char: str) -> str:
    """The script of a letter; empty for other characters."""
    if category(char)[0] not in "LM" or char in PUNCTUATION or char in SIGNS:
        return ""
    return name(char, "").replace("-", " ").partition(" ")[0]


def _is_vowel(char: str) -> bool:
    return normalize("NFD", char.lower())[0] in VOWELS


def _place_faults(text: str) -> float:
    """Return the faults of characters beyond ASCII that do not fit their neighbours."""
    faults = 0.0
    for before, char, after in zip(f" {text}", text, f"{text[1:]} ", strict=False):
        if char.isascii():
            continue
        script, scripts = _script(char), (_script(before), _script(after))
        if script in EAST_ASIAN or ord(char) >= 0x3000:  # with their punctuation
            faults += FOREIGN * sum(
                neighbour.isascii() and neighbour.islower() for neighbour in (before, after)
            )
        elif not script:
            faults += 0 if set(scripts) & set(EAST_ASIAN) else _sign_faults(before, char, after)
        elif any(other and other != script for other in scripts) or _is_misplaced(before, char, after):
            faults += WRONG
        elif script == "LATIN":
            faults += _sound_faults(before, char, after)
        elif before.isupper() and char.isupper():
            faults += CAPITAL
    return faults


def _is_misplaced(before: str, letter: str, after: str) -> bool:
    """Return whether a capital stands among small letters, or a word goes on after a final form."""
    if letter.isupper():
        return before.islower() or (before.isupper() and after.islower())
    if letter in FINAL_LETTERS:
        return after.isalpha()
    return letter.islower() and letter != "ß" and after.isupper()


def _sign_faults(before: str, sign: str, after: str) -> float:
    """Return the faults of a sign that stands where a letter must be."""
    if before.isalpha() and after.isalpha():
        return 0 if sign in IN_WORDS else FOREIGN if sign in SELDOM_IN_WORDS else WRONG
    if sign in SIGNS and before + sign != "m³" and sign != "µ":
        return WRONG * (before.isalpha() or after.isalpha())
    return WRONG * ((after.isalpha() and sign in "®™©§£€½²×") or (before.isalpha() and sign in "¡¿„‚§©£½×•"))


def _sound_faults(before: str, letter: str, after: str) -> float:
    """Return the faults of a Latin letter: encodings differ in whether a byte is a vowel or a consonant."""
    neighbours = [neighbour for neighbour in (before, after) if neighbour.isalpha()]
    vowels = sum(map(_is_vowel, neighbours))
    if len(neighbours) == 2 and not (before.isascii() or after.isascii()):
        return RARE
    if letter in "ãõ":  # Portuguese has them before a vowel; the same bytes are ă and ő further east
        return RARE * (after.isalpha() and after not in "eos")
    if letter in "řŘ" and after == "y":  # Czech has no such syllable; the same byte is ø in the west
        return FOREIGN
    if _is_vowel(letter):
        return RARE * vowels
    return 0 if vowels else RARE * max(1, len(neighbours))
