"""Fuzzes what reads the documents and signatures of other servers, with damaged copies of usual ones."""

import copy
import json
import random
import time

import msgspec

from node.features.federation import parsing, signatures
from node.features.federation.addresses import PUBLIC, origin_of
from node.social import validation
from node.social.media import ALT_MAX
from tests.node.features.federation.peers import pem_of, rsa_key

ACTOR = "https://a.example/users/sam"
INBOX = "https://our.example/ap/inbox"
FILE = {
    "type": "Document",
    "mediaType": "image/png",
    "url": [{"type": "Link", "href": "https://a.example/1.png"}],
    "name": "Alt",
    "width": 3,
    "height": 4,
    "focalPoint": [0.5, -1],
    "blurhash": "LEHV6nWB",
    "duration": "PT3.5S",
}
DOCUMENT = {
    "id": ACTOR,
    "type": ["Person", "Note"],
    "attributedTo": ACTOR,
    "inbox": f"{ACTOR}/inbox",
    "name": "Sam",
    "preferredUsername": "sam",
    "summary": "<p>Hello</p>",
    "icon": FILE,
    "url": ACTOR,
    "to": [PUBLIC],
    "endpoints": {"sharedInbox": "https://a.example/inbox"},
    "alsoKnownAs": ["https://b.example/sam"],
    "publicKey": {"id": f"{ACTOR}#key", "owner": ACTOR, "publicKeyPem": "x"},
    "assertionMethod": [{"id": f"{ACTOR}#2", "publicKeyMultibase": "z6Mk" + "z" * 44}],
    "content": '<p>@kim <a href="https://our.example/@ada">@ada</a><br><a href="https://b.example">b</a></p>',
    "contentMap": {"en": "Hello"},
    "attachment": [FILE, {**FILE, "mediaType": "video/mp4"}],
    "tag": [{"type": "Mention", "href": "https://our.example/ap/users/1"}],
    "location": {"name": "Bern"},
    "published": "2024-05-17T18:30:05Z",
    "inReplyTo": {"id": "https://b.example/1"},
    "replies": f"{ACTOR}/1",
    "interactionPolicy": {"canReply": {"automaticApproval": [PUBLIC]}},
}
PIECES = (
    *(
        "<",
        ">",
        "</",
        "<a href=",
        '"',
        "'",
        "<![",
        "<!--",
        "<?",
        "<script>",
        "&#0;",
        "&#1;",
        "&#xD800;",
        "&#x110000;",
    ),
    *(
        "&#" + "9" * 5000,
        "@",
        "\0",
        "\x01",
        "\r\n",
        "\u202e",
        "😀",
        "[",
        "]",
        ":99999",
        "//",
        "#",
        "%",
        " ",
        ",",
        ";",
        "=",
        "(",
        ")",
    ),
    *(
        "0001-01-01T00:00:00+23:59",
        "9999-12-31T23:59:59-23:59",
        "<b>" * 9000,
        '<a b="' * 4000,
        "a@" * 9000,
        "http://[",
        "-1",
    ),
)
VALUES = (
    None,
    True,
    0,
    -1,
    1e308,
    1 << 70,
    "",
    [],
    {},
    [[]],
    [None],
    [{}],
    {"id": []},
    {"href": {}},
    {"@value": 1},
)
SLOW_S = 0.5  # of CPU time for one document


def damaged_text(text, rng):
    for _ in range(rng.randint(1, 3)):
        at = rng.randint(0, len(text))
        text = text[:at] + rng.choice(PIECES) + text[at + rng.choice((0, 0, 1, 9)) :]
    return text


def damaged(value, rng, rate=0.08):
    if rng.random() < rate:
        others = (
            rng.choice(VALUES),
            [value],
            {"id": value},
            rng.choice(list(DOCUMENT.values())),
            rng.choice(PIECES),
        )
        return copy.deepcopy(rng.choice(others))
    if isinstance(value, dict):
        return {name: damaged(inner, rng, rate) for name, inner in value.items() if rng.random() > rate / 2}
    if isinstance(value, list):
        return [damaged(inner, rng, rate) for inner in value]
    return damaged_text(value, rng) if isinstance(value, str) and rng.random() < 2 * rate else value


def check_document(rng):
    """Return how many of the two parsers accepted a damaged document."""
    body, accepted = json.dumps(damaged(DOCUMENT, rng)).encode(), 0
    for parse in (parsing.parse_actor, parsing.parse_note):
        try:
            parsed = parse(parsing.decode(body), "our.example")
        except parsing.Malformed:
            continue
        accepted += 1
        msgspec.msgpack.encode(parsed)  # as commands are
        if parse is parsing.parse_actor:
            validation.check_display_name(parsed.display_name)
            validation.check_bio(parsed.bio)
            assert validation.HANDLE.fullmatch(parsed.handle), parsed.handle
        else:
            assert not validation.has_control(parsed.text + parsed.warning + parsed.location, lines=True)
            assert all(origin_of(file.url) and len(file.alt) <= ALT_MAX for file in parsed.files)
    return accepted


def check_signature(rng, signed):
    """A damaged header may be refused or accepted, but raises nothing else."""
    headers = dict(signed)
    if rng.random() < 0.5:
        covered = '("@method" "@target-uri" "content-digest")'
        headers["signature-input"] = f'a={covered};created={int(time.time())};keyid="{ACTOR}#key"'
        headers |= {"signature": "a=:AAAA:", "content-digest": f"sha-256=:{headers['digest'][8:]}:"}
    name = rng.choice(sorted(headers))
    headers[name] = damaged_text(headers[name], rng).encode().decode("latin-1")
    request = signatures.SignedRequest("POST", INBOX, headers, b"{}")
    try:
        signatures.key_id_of(request, time.time())
    except signatures.BadSignature:
        return
    signatures.matches(request, pem_of(rsa_key()))


def check_seed(seed, signed):
    """Return the result of `check_document`, and the CPU time of both checks."""
    rng, began = random.Random(seed), time.thread_time()
    accepted = check_document(rng)
    check_signature(rng, signed)
    return accepted, time.thread_time() - began


def run(seeds):
    """Return the number of accepted documents. Raises at the first failure."""
    signed = signatures.sign(f"{ACTOR}#key", rsa_key(), INBOX, b"{}", time.time())
    signed, accepted = {name.lower(): value for name, value in signed.items()}, 0
    for seed in seeds:
        try:
            count, spent_s = check_seed(seed, signed)
            accepted += count
            # A garbage collection or a first import counts as CPU time too, but does not repeat.
            assert spent_s < SLOW_S or check_seed(seed, signed)[1] < SLOW_S, "too slow"
        except Exception as error:
            error.add_note(f"seed {seed}")
            raise
    return accepted


def main(seconds, seed):
    end, first = time.monotonic() + seconds, seed
    while time.monotonic() < end:
        run(range(seed, seed + 100))
        seed += 100
    print(f"activities: {seed - first} documents and signatures from seed {first}, no failure")
    return 0
