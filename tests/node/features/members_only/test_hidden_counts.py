"""Visitors' numbers of hashtags and places leave out accounts for members only, after any changes."""

from collections import Counter
from random import Random

import pytest

from node.features.accounts.commands import UpdateProfile
from node.features.accounts.members_only_commands import SetMembersOnly
from node.features.discovery.scope import ALL, Scope
from node.features.posts.commands import EditPost
from node.social.hashtags import hashtags
from node.social.visibility import ANY_MEMBER, NOBODY, find_posts
from storage.ids import partition_of
from tests.node.features.discovery.index_fixture import MediaNetwork, build, follow, open_index


def check_counts(network, index, posts, scope):
    for viewer in (NOBODY, ANY_MEMBER):
        seen = find_posts(network.rows, filter(scope.contains, posts), viewer).values()
        tags = [tag for post in seen for tag in post.hashtags]
        for kind, names in (("tags", tags), ("places", [post.location for post in seen if post.location])):
            count = scope.posts(kind, "o", for_visitors=viewer == NOBODY)
            counted = index.tables.execute(f"SELECT name, {count} FROM search_{kind} AS o")
            assert Counter(dict(counted)) == Counter(names)


@pytest.mark.slow
def test_the_index_counts_what_the_rows_show(tmp_path):
    network, choose = MediaNetwork(), Random(1).choice
    users = [network.sign_up(name) for name in ("ada", "eve")]
    index, authors = open_index(network, tmp_path / "index.db"), {}
    build(network, index)
    index.share()
    for _ in range(200):
        user, caption = choose(users), choose(["#dusk", "#dusk #dawn", "#rare", ""])
        post = choose([*authors] or [0])
        match choose(["post", "switch", "switch", "close", "edit", "edit", "delete"]) if post else "post":
            case "post":
                authors[network.post(user, caption)] = user
            case "switch":
                network.run(user, SetMembersOnly(user, choose(["set", "clear"])))
            case "close":
                network.run(user, UpdateProfile(user, private=choose([True, False, False])))
            case "edit":
                network.run(
                    post,
                    EditPost(
                        authors[post],
                        post,
                        caption,
                        tuple(hashtags(caption)),
                        choose(["kiel", "porto", ""]),
                        (),
                    ),
                )
            case "delete":
                network.delete(authors.pop(post), post)
        if choose([True, False]):
            follow(network, index)
            for scope in (ALL, Scope(frozenset([partition_of(user)]))):
                check_counts(network, index, authors, scope)
    index.close()
    network.run(users[0], SetMembersOnly(users[0]))
    index = open_index(network, tmp_path / "again.db")
    build(network, index)
    check_counts(network, index, authors, ALL)
    index.close()
