"""People whom a caption or comment mentions, and whose comments are answered, are notified once, if they may
see the post."""

import msgspec
import pytest

from cluster.partition.commands import FEATURE_LEVEL
from node.features.follows.close_friend_commands import AddCloseFriend
from node.features.follows.commands import Follow
from node.features.follows.mute_commands import MuteUser
from node.features.posts.choices import Choices
from node.features.posts.commands import Created, CreatePost, EditPost
from node.features.posts.comment_commands import AddComment, Added, DeleteComment
from node.features.posts.threads import REPLIES_SHOWN, replies_page, threads_page
from node.social import stored_notifications
from node.social.findings import Review
from node.social.mentions import MENTIONS_MAX, NOTIFIED_MAX
from node.social.state_machine import encode
from storage.ids import partition_of
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.moderation_fixture import decide
from tests.node.social.social_fixture import avatar_url, refused


@pytest.fixture
def network():
    return MediaNetwork()


def told(network, user):
    """Return the kinds of a user's stored notifications, oldest first."""
    network.settle()
    table = stored_notifications.STORED_NOTIFICATIONS
    return [one.kind for _, one in table.scan(network.rows, user, reverse=True)]


def edit(network, post, **choices):
    author = network.row(post).author
    network.run(post, EditPost(author, post, None, (), None, (), None, Choices(**choices)))


def say(network, post, author, answers=0, people=(), review=None):
    return network.run(post, AddComment(author, post, "so", review, answers, people), Added)


def test_captions_notify_once_when_the_person_may_see_the_post(network):
    ada, ben, eve = (network.sign_up(name) for name in ("ada", "ben", "eve"))
    network.run(ada, Follow(ada, ben))
    choices = Choices(draft=True, audience="close", mentions=(ben, eve, ada))
    command = CreatePost(ada, "@ben @eve @ada", "", (), (network.ready_medium(ada),), choices)
    post = network.run(ada, command, Created).post
    assert told(network, ben) == []
    edit(network, post, draft=False)
    assert told(network, ben) == []
    network.run(ada, AddCloseFriend(ada, ben))
    edit(network, post, mentions=(ben, eve))
    assert (told(network, ben), told(network, eve)) == (["mention"], [])
    edit(network, post, audience="")
    edit(network, post, mentions=(ben, eve))
    assert (told(network, ben), told(network, eve), told(network, ada)) == (["mention"], ["mention"], [])
    network.delete(ada, post)
    assert told(network, ben) == told(network, eve) == []


def test_a_caption_notifies_a_limited_number_of_people(network):
    ada = network.sign_up("ada")
    people = [network.sign_up(f"person{number}") for number in range(NOTIFIED_MAX + 5)]
    post = network.post(ada)
    for start in range(0, len(people), MENTIONS_MAX - 1):
        edit(network, post, mentions=tuple(people[start : start + MENTIONS_MAX + 3]))
    assert sum(len(told(network, one)) for one in people) == NOTIFIED_MAX


def test_comments_notify_whom_they_answer_and_mention(network):
    ada, ben, eve, dan = (network.sign_up(name) for name in ("ada", "ben", "eve", "dan"))
    post = network.post(ada)
    first = say(network, post, ben).comment
    answer = say(network, post, eve, first, (ben, dan, ada))
    assert answer.first == first
    assert (told(network, ben), told(network, dan), told(network, ada)) == (["reply"], ["mention"], [])
    network.run(dan, MuteUser(dan, eve))
    again = say(network, post, eve, answer.comment, (dan,))
    assert again.first == first, "there is one level"
    assert told(network, dan) == ["mention"], "eve is muted now"
    refused("not_found", say, network, post, eve, 12345)
    network.run(post, DeleteComment(eve, answer.comment))
    assert told(network, ben) == told(network, dan) == []


def test_a_comment_that_moderators_read_first_notifies_when_it_is_shown(network):
    ada, ben, eve = (network.sign_up(name) for name in ("ada", "ben", "eve"))
    post = network.post(ada)
    first = say(network, post, ben).comment
    held = say(network, post, eve, first, (), Review("words", "other", "a forbidden word")).comment
    assert told(network, ben) == []
    decide(network, eve, "dismiss", ("comment", held))
    assert told(network, ben) == ["reply"]
    decide(network, eve, "hide", ("comment", held))
    network.settle()
    decide(network, eve, "dismiss", ("comment", held))
    assert told(network, ben) == ["reply"], "nobody is notified twice"


def test_replies_are_shown_below_their_comment_which_may_be_deleted(network):
    ada, ben = network.sign_up("ada"), network.sign_up("ben")
    post = network.post(ada)
    one, two = (say(network, post, ben).comment for _ in range(2))
    replies = [say(network, post, ada, one).comment for _ in range(REPLIES_SHOWN + 2)]
    network.settle()

    def seen(after=None, limit=30):
        page = threads_page(network.rows, post, ben, after, limit, avatar_url)
        return [(int(t.comment.id), [int(c.id) for c in t.replies], t.has_more_replies) for t in page.threads]

    assert seen() == [(two, [], False), (one, replies[:REPLIES_SHOWN], True)]
    rest = replies_page(network.rows, post, one, ben, replies[REPLIES_SHOWN - 1], 30, avatar_url)
    assert [int(comment.id) for comment in rest.comments] == replies[REPLIES_SHOWN:]
    assert {comment.reply_to for comment in rest.comments} == {str(one)}
    network.run(post, DeleteComment(ben, one))
    assert [place for place, _, _ in seen()] == [*reversed(replies), two]
    network.settle()
    network.check()


def test_the_result_of_a_comment_is_stored_as_before_during_an_upgrade(network):
    """It is a row, if the request can be repeated."""
    ada = network.sign_up("ada")
    post = network.post(ada)
    for level, fields in ((6, 2), (FEATURE_LEVEL, 3)):
        network.level = level
        data = network.execute(partition_of(post), encode(AddComment(ada, post, "so")))
        assert len(msgspec.msgpack.decode(data)) == fields
