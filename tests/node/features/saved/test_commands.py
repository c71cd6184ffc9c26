"""Saved posts and collections: what their owner has, whatever the order of changes."""

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from node.features.deletion import commands as account_deletion
from node.features.saved import commands as saved_posts
from node.features.saved.commands import DeleteCollection, PutCollection, SavePost, UnsavePost
from node.features.saved.export import saved as exported
from node.features.saved.reads import places, saved_of
from node.features.saved.rows import EVERYTHING, collections_of
from tests.node.social.social_fixture import SocialNetwork, refused, rows_with


class SavedPosts(RuleBasedStateMachine):
    """Compares the rows with a dictionary: post → collection, in the order in which they were saved."""

    @initialize()
    def begin(self):
        self.network = SocialNetwork()
        self.ann = self.network.sign_up("ann")
        self.saved, self.collections = {}, {}

    def run(self, command):
        return self.network.run(self.ann, command)

    @rule(post=st.integers(1, 5), number=st.integers(0, 3))
    def save(self, post, number):
        into = ([EVERYTHING, *self.collections] * 4)[number]
        self.run(SavePost(self.ann, post, into))
        self.saved[post] = into

    @rule(post=st.integers(1, 5))
    def unsave(self, post):
        self.run(UnsavePost(self.ann, post))
        self.saved.pop(post, None)

    @rule(name=st.sampled_from("abc"))
    def make(self, name):
        if name not in self.collections.values():
            self.collections[self.run(PutCollection(self.ann, name))] = name

    @rule(number=st.integers(0, 2))
    def delete(self, number):
        if number < len(self.collections):
            collection = list(self.collections)[number]
            self.run(DeleteCollection(self.ann, collection))
            del self.collections[collection]
            self.saved = {post: 0 if into == collection else into for post, into in self.saved.items()}

    @invariant()
    def the_lists_are_right(self):
        if not hasattr(self, "saved"):
            return
        rows, newest_first = self.network.rows, list(self.saved.items())[::-1]
        for shown in (EVERYTHING, *self.collections):
            listed = [post for _, post in places(rows, self.ann, shown, None)]
            assert listed == [post for post, into in newest_first if shown in (EVERYTHING, into)]
        found = collections_of(rows, self.ann)
        assert found.saved == len(self.saved)
        counts = {one.id: (one.name, one.posts) for one in found.collections}
        assert counts == {
            one: (name, list(self.saved.values()).count(one)) for one, name in self.collections.items()
        }
        assert saved_of(rows, self.ann, range(6)) == self.saved


TestSavedPosts = SavedPosts.TestCase


@pytest.mark.parametrize("name", ["", " ", "a\nb", "x" * 61])
def test_names_of_collections_are_checked(network, ann, name):
    refused("invalid_field", network.run, ann, PutCollection(ann, name))


def test_what_does_not_exist_or_is_too_much_is_refused(network, ann, monkeypatch):
    refused("not_found", network.run, ann, SavePost(ann, 5, 12345))
    refused("not_found", network.run, ann, PutCollection(ann, "Light", 12345))
    light = network.run(ann, PutCollection(ann, "Light"))
    refused("conflict", network.run, ann, PutCollection(ann, "Light"))
    network.level = 12
    monkeypatch.setattr(saved_posts, "COLLECTIONS_MAX", 1)
    monkeypatch.setattr(saved_posts, "COLLECTION_POSTS_MAX", 1)
    monkeypatch.setattr(saved_posts, "SAVED_MAX", 2)
    refused("conflict", network.run, ann, PutCollection(ann, "Sea"))
    network.run(ann, SavePost(ann, 5, light))
    refused("conflict", network.run, ann, SavePost(ann, 6, light))
    network.run(ann, SavePost(ann, 6))
    refused("conflict", network.run, ann, SavePost(ann, 7))


def test_nothing_is_left_of_a_deleted_account(network, ann):
    light = network.run(ann, PutCollection(ann, "Light"))
    for post in range(1, 450):
        network.run(ann, SavePost(ann, post, light))
    network.run(ann, account_deletion.DeleteAccount(ann))
    network.settle()
    assert not saved_of(network.rows, ann, range(450))
    assert not [row for row in rows_with(network.rows, ann) if "62" in row[0][4:30]]


@pytest.mark.slow
def test_a_collection_with_all_saved_posts_is_exported_and_deleted(network, ann):
    light, limit = network.run(ann, PutCollection(ann, "Light")), saved_posts.OWN_SAVED_MAX
    for post in range(1, limit + 1):
        network.run(ann, SavePost(ann, post, light))
    refused("conflict", network.run, ann, SavePost(ann, limit + 1))
    assert [entry["collection"] for entry in exported(network.rows, ann)] == ["Light"] * limit
    for _ in range(3):
        assert network.run(ann, DeleteCollection(ann, light))
    [left] = collections_of(network.rows, ann).collections
    assert left.posts == len(list(places(network.rows, ann, light, None))) == limit - 1500
    network.run(ann, account_deletion.DeleteAccount(ann))
    network.settle()
    assert not rows_with(network.rows, ann)
