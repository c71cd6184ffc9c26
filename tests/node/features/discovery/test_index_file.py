"""The index that follows the change streams equals one that was built from the rows."""

import sqlite3

import pytest

from cluster.replication.holdings import partition_of_key
from node.features.accounts import commands as accounts
from node.features.discovery import index_file, search
from node.features.discovery.index_file import IndexFile, Unusable
from node.features.discovery.index_parts import index_parts
from node.features.discovery.scope import Scope
from node.features.discovery.search_tables import publication_order
from node.features.imports.commands import ImportedComment
from node.features.posts import comment_commands as comments
from node.features.posts import like_commands as likes
from node.features.posts.commands import EditPost
from node.runtime.derived_values import Recorder
from storage.ids import EPOCH_MS, partition_of
from tests.node.features.discovery.index_fixture import (
    MediaNetwork,
    build,
    content,
    follow,
    heads,
    open_index,
)
from tests.node.features.stories.test_commands import post_story
from tests.node.social.moderation_fixture import decide


@pytest.fixture
def network():
    return MediaNetwork()


def rebuilt(network, folder):
    index = open_index(network, folder / "again.db")
    build(network, index)
    found = content(index)
    index.close()
    (folder / "again.db").unlink()
    return found


def test_a_followed_index_equals_a_built_one(network, tmp_path):
    ada, eve = network.sign_up("ada"), network.sign_up("eve")
    older = network.post(ada, "Hafen #dusk")
    index = open_index(network, tmp_path / "index.db")
    newer = network.post(eve, "München bei Nacht #dusk #münchen")
    build(network, index)
    gone = network.post(eve, "only here #rare")
    follow(network, index)
    assert content(index) == rebuilt(network, tmp_path)
    assert ("dusk", 2, "dusk") in content(index)["tags"]

    network.run(eve, accounts.UpdateProfile(eve, private=True))
    network.delete(eve, gone)
    network.run(older, comments.AddComment(eve, older, "Wunderbar"))
    network.run(older, likes.Like(eve, older))
    network.settle()
    follow(network, index)
    found = content(index)
    assert found == rebuilt(network, tmp_path)
    assert ("dusk", 1, "dusk") in found["tags"] and not any(row[0] == "rare" for row in found["tags"])
    assert [(row[0], row[4]) for row in found["posts"]] == [(older, 1), (newer, 0)]

    network.run(eve, accounts.UpdateProfile(eve, private=False))
    network.settle()
    follow(network, index)
    assert content(index) == rebuilt(network, tmp_path)
    index.close()


def test_comments_of_imported_posts_are_found(network, tmp_path):
    ada = network.sign_up("ada")
    index = open_index(network, tmp_path / "index.db")
    build(network, index)
    network.import_post(ada, "a", 1, comments=(ImportedComment("Wunderbar", 1),))
    network.start_imported(ada)
    network.settle()
    follow(network, index)
    assert content(index)["comments"] and content(index) == rebuilt(network, tmp_path)
    index.close()


def test_an_index_needs_only_the_rows_of_its_partitions(network, tmp_path):
    ada, eve = network.sign_up("ada"), network.sign_up("eve")
    post = network.post(ada, "Hafen")
    network.run(post, comments.AddComment(eve, post, "Wunderbar"))
    index, rows = IndexFile(tmp_path / "index.db", 1, index_parts()), Recorder(network.rows)
    index.add_partitions([(partition_of(ada), network.head(partition_of(ada)))])
    while not index.is_built:
        index.build(rows)
    assert partition_of(eve) != partition_of(ada) and len(content(index)["comments"]) == 1
    assert set(map(partition_of_key, rows.keys)) == {partition_of(ada)}
    index.close()


def test_an_index_has_nothing_of_a_story(network, tmp_path):
    ada = network.sign_up("ada")
    index = open_index(network, tmp_path / "index.db")
    build(network, index)
    story = post_story(network, ada)
    decide(network, ada, "sensitive", ("post", story))
    network.settle()
    follow(network, index)
    assert content(index)["posts"] == []
    index.close()


def test_an_index_behind_its_streams_or_of_another_format_is_unusable(network, tmp_path):
    path = tmp_path / "index.db"
    network.post(network.sign_up("ada"))
    open_index(network, path).close()
    open_index(network, path).close()
    with pytest.raises(Unusable):
        open_index(network, path, features=())
    later = [(number, type(head)(stream_first=99, stream_next=99)) for number, head in heads(network)]
    index = open_index(network, path)
    with pytest.raises(Unusable):
        index.check(later)
    index.close()
    path.write_bytes(b"no database" * 1000)
    with pytest.raises(sqlite3.DatabaseError):
        IndexFile(path, 1, ())


def test_a_building_in_small_steps_continues_after_a_restart(network, tmp_path, monkeypatch):
    for name in ("ada", "bob", "eve"):
        user = network.sign_up(name)
        for number in range(3):
            post = network.post(user, f"{name} word{number} #dusk")
            network.run(post, comments.AddComment(user, post, f"comment{number}"))
    network.settle()
    expected = rebuilt(network, tmp_path)
    monkeypatch.setattr(index_file, "OBJECTS_MAX", 2)
    percents = []
    for steps in (4, 100):
        index = open_index(network, tmp_path / "index.db")
        for _ in range(steps):
            if not index.is_built:
                index.build(network.rows)
                percents.append(index.statistics().percent)
        found = content(index)
        index.close()
    assert found == expected and len(found["posts"]) == len(found["comments"]) == 9
    assert percents[0] < percents[3] < percents[-2] < percents[-1] == 100


@pytest.mark.parametrize("merged_max", [1, 2, 4])
def test_a_common_beginning_finds_the_same_when_it_is_split(network, tmp_path, monkeypatch, merged_max):
    ada = network.sign_up("ada")
    for caption in ("photo", "photo sea", "photo photos", "photograph sea", "photography", "photon", "phone"):
        network.post(ada, caption)
    index = open_index(network, tmp_path / "index.db")
    build(network, index)

    def results():
        texts = ("phot", "photo", "sea photo", "photog", "photx")
        return [search.search(index.tables, ["posts"], text, ())["posts"] for text in texts]

    expected = results()
    monkeypatch.setattr(search, "MERGED_MAX", merged_max)
    assert results() == expected and all(expected)
    assert [*search.split_beginning("phot", [("photo", 9), ("photon", 1)])] == ["photo", "photon*"]
    index.close()


def test_finding_a_place_takes_no_longer_if_it_has_more_posts(network, tmp_path):
    ada, index = network.sign_up("ada"), open_index(network, tmp_path / "index.db")
    build(network, index)

    def steps_after(count):
        posts, steps = [network.post(ada) for _ in range(count)], []
        for post in posts:
            network.run(ada, EditPost(ada, post, None, (), "Bilbao", ()))
        follow(network, index)
        index.tables.set_progress_handler(lambda: steps.append(1), 1)
        examples = search.IndexSearch(index.tables, ()).examples("bilbao")
        assert examples == tuple(reversed(posts))[: search.EXAMPLES_MAX]
        return len(steps)

    assert steps_after(6) >= steps_after(20)
    index.close()


def test_a_partition_leaves_and_comes_back(network, tmp_path):
    ada, eve = network.sign_up("ada"), network.sign_up("eve")
    network.post(ada, "Hafen #dusk")
    index, home = open_index(network, tmp_path / "index.db"), partition_of(eve)
    build(network, index)
    index.share()
    network.post(eve, "Nacht #dusk #rare")
    follow(network, index)

    def counts(*users):
        posts = Scope(frozenset(map(partition_of, users))).posts("tags", "o")
        return dict(index.tables.execute(f"SELECT name, {posts} FROM search_tags AS o"))

    assert (counts(ada), counts(ada, eve)) == ({"dusk": 1, "rare": 0}, {"dusk": 2, "rare": 1})
    index.drop_partitions({home})
    index.close()
    index = open_index(network, tmp_path / "index.db")  # the removal continues after a restart
    assert not index.missing([home])
    index.share()
    while index.remove_dropped():
        pass
    assert counts(ada, eve) == {"dusk": 1} and "nacht" not in str(content(index))

    index.add_partitions(heads(network))
    assert home not in index.complete()
    build(network, index)
    assert home in index.complete() and counts(eve) == {"dusk": 1, "rare": 1}
    assert content(index) == rebuilt(network, tmp_path)
    index.close()


def test_imported_posts_keep_their_order_before_the_first_ids(network):
    ada = network.sign_up("ada")
    times = [EPOCH_MS + 10**6, EPOCH_MS + 1, EPOCH_MS - 1, 10**12 + 1, 10**12, 1]
    posts = [network.import_post(ada, str(at_ms), at_ms).post for at_ms in times]
    places = [publication_order(post, network.row(post)) for post in posts]
    assert places == sorted(set(places), reverse=True) and places[-1] > 0
