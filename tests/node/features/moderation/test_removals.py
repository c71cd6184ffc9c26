"""Posts and comments removed by an admin: they are deleted, and only the author learns when and why."""

from node.features.deletion.commands import DeleteAccount
from node.features.moderation.removal_commands import (
    REMOVALS,
    REMOVALS_MAX,
    RemoveComment,
    RemovePost,
    removal_of,
)
from node.features.notifications.reads import notifications_page
from node.features.posts import comment_commands as comments
from node.social.visibility import find_post
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.social_fixture import refused

ADMIN = 77


def test_the_author_of_a_removed_post_is_notified():
    network = MediaNetwork()
    ada, ben = network.sign_up("ada"), network.sign_up("ben")
    post = network.post(ada, "#sun over the hills")
    network.run(post, comments.AddComment(ben, post, "well seen"))
    refused("invalid_field", network.run, post, RemovePost(ADMIN, post, "  "))
    refused("invalid_field", network.run, post, RemovePost(ADMIN, post, "x" * 1001))
    network.run(post, RemovePost(ADMIN, post, "It shows a child."))
    assert find_post(network.rows, post, ada) is None and find_post(network.rows, post, ben) is None
    removal = removal_of(network.rows, ada, post)
    assert (removal.kind, removal.reason, removal.by) == ("post", "It shows a child.", ADMIN)
    assert removal.text == "#sun over the hills" and removal.at_ms == network.now
    refused("not_found", network.run, post, RemovePost(ADMIN, post, "again"))
    network.settle()
    network.check()
    [notification] = notifications_page(network.rows, ada, None, 10).notifications
    assert (notification.kind, notification.post, notification.text) == ("removal", post, "It shows a child.")
    assert notifications_page(network.rows, ben, None, 10).notifications == ()
    network.collect_all()
    network.run(ada, DeleteAccount(ada))
    network.run(ben, DeleteAccount(ben))
    network.settle()
    network.collect_all()
    assert network.leftovers() == set()


def test_the_author_of_a_removed_comment_is_notified():
    network = MediaNetwork()
    ada, ben = network.sign_up("ada", 3), network.sign_up("ben", 4)
    post = network.post(ada, "#sun")
    made = network.run(post, comments.AddComment(ben, post, "rubbish"), comments.Added).comment
    network.settle()
    network.run(made, RemoveComment(0, made, "Be kind."))
    network.settle()
    assert find_post(network.rows, post, ben).comments == 0
    assert removal_of(network.rows, ben, made).text == "rubbish"
    assert removal_of(network.rows, ada, made) is None
    refused("not_found", network.run, made, RemoveComment(0, made, "Be kind."))
    network.check()


def test_a_notice_for_a_deleted_account_leaves_no_row():
    network = MediaNetwork()
    ada, ben = network.sign_up("ada", 3), network.sign_up("ben", 4)
    post = network.post(ada, "#sun")
    made = network.run(post, comments.AddComment(ben, post, "rubbish"), comments.Added).comment
    network.settle()
    network.run(made, RemoveComment(0, made, "Be kind."))
    network.run(ben, DeleteAccount(ben))
    network.settle()
    assert not list(REMOVALS.scan(network.rows, ben)) and network.dead_letters() == 0


def test_only_the_newest_removals_are_kept():
    network = MediaNetwork()
    ada = network.sign_up("ada")
    posts = [network.promise_post(ada).post for _ in range(REMOVALS_MAX + 2)]
    for post in posts:
        network.run(post, RemovePost(0, post, "spam"))
    assert len(list(REMOVALS.scan(network.rows, ada))) == REMOVALS_MAX
    assert removal_of(network.rows, ada, posts[0]) is None
    assert removal_of(network.rows, ada, posts[-1]) is not None
