"""Lists of hashes, forbidden words, and limits for new accounts, as the state machine stores them."""

import msgspec
import pytest

from node.features.accounts.commands import SetRole
from node.features.checks import forbidden_word_commands as forbidden_words
from node.features.checks import hash_list_commands as hash_lists
from node.features.checks.forbidden_word_commands import NewWord, PutForbiddenWords, RemoveForbiddenWords
from node.features.checks.hash_list_commands import (
    AddHashes,
    FinishHashList,
    HashChunk,
    MadeList,
    MakeHashList,
    RemoveHashList,
)
from node.features.deletion.commands import DeleteAccount
from node.social import newcomers
from node.social.keys import SITE_PARTITION, UserKey
from node.social.newcomers import DAY_MS, Use, UseAllowance
from node.social.records import USERS, UserMore
from tests.node.social.social_fixture import refused


@pytest.fixture
def site(network):
    return lambda *arguments: network.run_in(SITE_PARTITION, *arguments)


def make(site, name="a list", count=3):
    return site(MakeHashList(0, name, "illegal", (("md5", count),)), MadeList).list


def test_a_list_is_complete_once_all_hashes_are_stored(network, site):
    found = make(site)
    site(AddHashes(found, 0, (HashChunk("md5", b"1" * 16), HashChunk("md5", b"2" * 16))))
    site(AddHashes(found, 2, (HashChunk("md5", b"3" * 16),)))
    assert not hash_lists.find(network.rows, found).complete
    site(FinishHashList(found))
    refused("conflict", site, AddHashes(found, 3, ()))
    assert hash_lists.find(network.rows, found).complete
    stored = [
        chunk.digests[:1] for first in (0, 2) for chunk in hash_lists.chunks(network.rows, found, first, 2)
    ]
    assert stored == [b"1", b"2", b"3"]
    site(RemoveHashList(found))
    refused("not_found", site, RemoveHashList(found))
    network.settle()
    assert not list(hash_lists.chunks(network.rows, found, 0, 10)) and not hash_lists.all_lists(network.rows)


def test_interrupted_imports_make_room(network, site):
    for number in range(hash_lists.LISTS_MAX):
        make(site, str(number))
    refused("conflict", make, site)
    network.now += hash_lists.ABANDONED_MS + 1
    make(site)
    assert [info.name for _, info in hash_lists.all_lists(network.rows)] == ["a list"]


@pytest.mark.parametrize(
    "command",
    [
        MakeHashList(0, " ", "illegal", (("md5", 1),)),
        MakeHashList(0, "a", "unknown", (("md5", 1),)),
        MakeHashList(0, "a", "illegal", ()),
        MakeHashList(0, "a", "illegal", (("md5", hash_lists.HASHES_MAX + 1),)),
        PutForbiddenWords(0, ()),
        PutForbiddenWords(0, (NewWord(" ", False, ""),)),
        PutForbiddenWords(0, (NewWord("x" * 101, False, ""),)),
        PutForbiddenWords(0, (NewWord("x", False, "two\nlines"),)),
    ],
)
def test_invalid_lists_are_refused(site, command):
    refused("invalid_field", site, command)


def test_words_are_added_changed_and_removed(network, site):
    site(PutForbiddenWords(0, (NewWord("bad", False, ""), NewWord("wörse", True, "No."))))
    site(PutForbiddenWords(7, (NewWord("bad", True, ""),)))
    found = dict(forbidden_words.all_words(network.rows))
    assert {entry: word.rejects for entry, word in found.items()} == {"bad": True, "wörse": True}
    assert site(RemoveForbiddenWords(("bad", "bad", "other")), int) == 1
    assert list(dict(forbidden_words.all_words(network.rows))) == ["wörse"]


def test_the_number_of_words_is_limited(site):
    size = forbidden_words.ENTRIES_PER_COMMAND
    for start in range(0, forbidden_words.ENTRIES_MAX, size):
        site(PutForbiddenWords(0, tuple(NewWord(f"word {start + n}", False, "") for n in range(size))))
    site(PutForbiddenWords(0, (NewWord("word 1", True, ""),)))
    refused("conflict", site, PutForbiddenWords(0, (NewWord("one more", False, ""),)))


# --- new accounts --------------------------------------------------------------------------------------
def use(network, user, count=1, kind=newcomers.POSTS, most=3):
    network.run(user, UseAllowance(user, 3 * DAY_MS, (Use(kind, count, most),)))


def test_new_accounts_have_limits_for_each_day(network, ann):
    use(network, ann, 3)
    assert "try again in 24 h" in refused("new_account_limit", use, network, ann)
    use(network, ann, kind=newcomers.COMMENTS)
    network.now += DAY_MS
    use(network, ann)
    network.now += 2 * DAY_MS
    use(network, ann, 1000)
    network.run(ann, DeleteAccount(ann))
    refused("unauthenticated", use, network, ann)
    network.settle()
    network.collect_all()
    assert network.leftovers() == set()


def test_known_people_have_no_limits(network, ann, bob):
    network.run(ann, SetRole(ann, "moderator"))
    use(network, ann, 1000)
    account = USERS.get(network.rows, UserKey(bob))
    invited = msgspec.structs.replace(account, more=UserMore(invitation=5))
    assert not newcomers.is_new(invited, network.now, DAY_MS)
    assert newcomers.is_new(account, network.now, DAY_MS)
