"""Lists of hashes are read in the formats in which organisations hand them out."""

import json
from hashlib import md5, sha1, sha256

import pytest

from node.features.checks.hash_files import PROBLEMS_MAX, HashList, kind_of

MD5, SHA1, SHA256 = (digest(b"a picture").hexdigest() for digest in (md5, sha1, sha256))
PDQ = "f8f8f0cee0f4a84f06370a22038f63f0b36e2ed596621e1d33e6b39c4e9c9b22"


def read(text, kind=""):
    found = HashList(kind)
    found.read(text)
    return found


def hashes(text, kind=""):
    """{kind: [hashes in hexadecimal]} of a list without problems."""
    found = read(text, kind)
    assert not found.problems
    return {name: joined.hex() for name, joined in found.digests().items()}


def test_one_hash_per_line():
    text = f"# a list\n\n{MD5}\n{SHA1.upper()}  # a comment\n{MD5}\r\n"
    assert hashes(text) == {"md5": MD5, "sha1": SHA1}
    assert hashes(f"{SHA256}  photo.jpg\n", "sha256") == {"sha256": SHA256}
    assert hashes(f"sha256:{SHA256}\npdq: {PDQ}") == {"sha256": SHA256, "pdq": PDQ}


@pytest.mark.parametrize(
    "text",
    [
        f"id,MD5,SHA-1,PDQ hash,PhotoDNA\n1,{MD5},{SHA1},{PDQ},aGVsbG8=\n",
        f'"type";"value"\nHASH_MD5;{MD5}\nHASH_SHA1;{SHA1}\nHASH_PDQ;"{PDQ}"\n',
        f"{PDQ}\tpdq\n{MD5}\tmd5\n{SHA1}\tsha1",
    ],
)
def test_tables(text):
    assert hashes(text) == {"md5": MD5, "sha1": SHA1, "pdq": PDQ}


def test_sums_of_files_whose_names_have_separators():
    text = f"{MD5}  a, b; c|d.jpg\n\\{SHA1} *line\\nend, sha256.jpg\n"
    assert hashes(text) == {"md5": MD5, "sha1": SHA1}
    tagged = f"SHA256 (a, b (1).jpg) = {SHA256}\nMD5(md5 x;y.jpg)= {MD5}\n"
    assert hashes(tagged) == {"md5": MD5, "sha256": SHA256}


def test_a_header_below_other_lines():
    table = f"Hashes of 2026;;\nPDQ;SHA-256;Note\n{PDQ};{SHA256};sha1\n"
    found = read(table)
    assert {kind: joined.hex() for kind, joined in found.digests().items()} == {"pdq": PDQ, "sha256": SHA256}
    assert [one.line for one in found.problems] == [1]
    head = "%%%% HASHDEEP-1.0\n%%%% size,md5,sha256,filename\n## $ hashdeep x\n##\n"
    deep = f"{head}9,{MD5},{SHA256},/x/a,b.jpg\n"
    assert hashes(deep) == {"md5": MD5, "sha256": SHA256}


def test_notes_with_other_separators():
    rows = f"id,md5,note,sha1\n1,{MD5},a\tb; c #2,{SHA1}\n,,,\n2,{MD5[::-1]},&nbsp;,{SHA1[::-1]}\n"
    found = read(rows)
    assert not found.problems
    assert {kind: len(joined) for kind, joined in found.digests().items()} == {"md5": 32, "sha1": 40}


def test_a_wrong_hash_does_not_hide_others_of_its_line():
    found = read(f"pdq,sha1\n{'0' * 64},{SHA1}\n")
    assert "empty picture" in found.problems[0].reason and found.digests()["sha1"].hex() == SHA1


def test_hashes_within_other_records():
    record = {"MediaID": 1, "MD5": MD5, "Hashes": [{"HashName": "SHA256", "HashValue": SHA256}]}
    misp = {"Attribute": [{"type": "filename|sha1", "value": f"a.jpg|{SHA1}"}]}
    assert hashes(json.dumps([record, misp])) == {"md5": MD5, "sha1": SHA1, "sha256": SHA256}


def test_exports_of_stopncii():
    records = [
        {"signalType": "ImagePDQ", "hashValue": PDQ, "hashStatus": "Active", "caseNumbers": {"1": "Active"}},
        {"signalType": "VideoMD5", "hashValue": MD5, "hashStatus": "Received"},
        {"signalType": "VideoMD5", "hashValue": md5(b"other").hexdigest(), "hashStatus": "Withdrawn"},
    ]
    document = json.dumps({"count": 3, "hashRecords": records})
    lines = "\n".join(map(json.dumps, records))
    for text in (document, lines):
        assert hashes(text) == {"md5": MD5, "pdq": PDQ}
        assert read(text).withdrawn == 1


def test_exports_of_ncmec():
    text = f"""<?xml version="1.0"?>
        <queryResult xmlns="https://hashsharing.example/v2"><images maxTimestamp="2026-01-01T00:00:00Z">
          <image><member id="1">A</member><id>image1</id><classification>A1</classification>
            <fingerprints><md5>{MD5}</md5><sha1>{SHA1}</sha1><pdna>AAAA</pdna><pdq>{PDQ}</pdq></fingerprints>
          </image>
          <deletedImage><id>image2</id><fingerprints><md5>{"0" * 32}</md5></fingerprints></deletedImage>
        </images></queryResult>"""
    assert hashes(text) == {"md5": MD5, "sha1": SHA1, "pdq": PDQ}
    assert read(text).withdrawn == 1


def test_wrong_lines_are_reported_with_their_numbers():
    found = read(f"{MD5}\nnothing\n\n{PDQ}\npdq,{'0' * 64}\nmd5\n{SHA1}")
    assert [problem.line for problem in found.problems] == [2, 4, 5, 6]
    assert "name the type" in found.problems[1].reason
    assert "empty picture" in found.problems[2].reason
    assert {kind: joined.hex() for kind, joined in found.digests().items()} == {"md5": MD5, "sha1": SHA1}
    many = read("wrong\n" * 5000)
    assert (many.wrong, len(many.problems)) == (5000, PROBLEMS_MAX)


@pytest.mark.parametrize(
    "text", ["{", '{"md5": ', "<a>", '<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>', "<a>" * 10_000, "[" * 10_000]
)
def test_broken_documents_are_reported(text):
    found = read(text)
    assert found.problems and not found.digests()


def test_names_of_kinds():
    names = {"SHA-256": "sha256", "ImagePDQ": "pdq", "VPDQ": "", "hash_md5": "md5", "pdna": "", MD5: ""}
    assert {name: kind_of(name) for name in names} == names


def test_a_very_long_line_is_reported_and_the_others_are_read():
    found = HashList()
    found.read(f"{'0' * 32}\na,{'b' * 200_000}\n{'1' * 32}\n")
    assert [one.line for one in found.problems] == [2] and len(found.digests()["md5"]) == 32


OTHER = md5(b"another picture").hexdigest()


@pytest.mark.parametrize(
    "text",
    [
        f"md5,status\n{MD5},active\n{OTHER},withdrawn",
        f"Hash;Is deleted;Note\n{MD5};0;deleted\n{OTHER};YES;",
        f"md5\tactive\n{MD5}\ttrue\n{OTHER}\tfalse",
        f"{MD5},active\n{OTHER},Retracted",
        json.dumps([{"md5": MD5, "withdrawn": False}, {"md5": OTHER, "withdrawn": True}]),
        json.dumps({"hashes": [MD5], "withdrawn": [OTHER]}),
        f"md5,withdrawn_at\n{MD5},\n{OTHER},2001-02-03",
        f"md5,action\n{MD5},add\n{OTHER},delete",
        json.dumps([[MD5, "active"], [OTHER, "withdrawn"]]),
        f'<list><md5>{MD5}</md5><entry status="withdrawn"><md5>{OTHER}</md5></entry></list>',
        f"<list><entry><md5>{OTHER}</md5><status>deleted</status></entry><md5>{MD5}</md5></list>",
        f"<list><entry><md5>{MD5}</md5><deleted>false</deleted></entry>"
        f"<entry><md5>{OTHER}</md5><deleted>true</deleted></entry></list>",
    ],
)
def test_withdrawn_entries_are_left_out_in_all_formats(text):
    assert hashes(text) == {"md5": MD5} and read(text).withdrawn == 1


def test_json_may_have_lists_of_hashes():
    assert hashes(json.dumps([MD5, SHA1])) == {"md5": MD5, "sha1": SHA1}
    assert hashes(json.dumps({"sha256": [SHA256], "ids": [MD5]})) == {"sha256": SHA256}
    assert hashes(json.dumps({"type": "PDQ", "hashes": [PDQ]})) == {"pdq": PDQ}
    assert "name the type" in read(json.dumps([PDQ])).problems[0].reason
