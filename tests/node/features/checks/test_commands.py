"""Posts, comments and profiles with findings are published only after a moderator has seen them."""

import pytest

from node.features.accounts import commands as accounts
from node.features.deletion.commands import DeleteAccount
from node.features.moderation import case_commands as cases
from node.features.posts import commands as posts
from node.features.posts.choices import Choices
from node.features.posts.comment_commands import AddComment, Added
from node.features.posts.reads import comments_page, grid_page
from node.social import checked_media
from node.social import findings as checks
from node.social.findings import PictureChecks, Review
from node.social.hiding import REVIEW, show_post
from node.social.keys import UserKey
from node.social.records import USERS
from node.social.visibility import find_post
from storage.ids import partition_of
from tests.node.social.moderation_fixture import decide, within
from tests.node.social.social_fixture import DAY_MS, avatar_url, refused

WORDS = Review("words", "hate", "a forbidden word")
ON_LIST = PictureChecks("child_safety", "the list has it")


def findings(network, account):
    """(kind, id, category) of what the moderators see about an account."""
    case = cases.case_of(network.rows, account)
    if case is None:
        return []
    items = {subject: item.kind for subject, item in cases.items(network.rows, case)}
    return [(items[key.item], key.item, found.category) for key, found in cases.reports(network.rows, case)]


def complete(network, media_id, found):
    """Finish a media job with the results of checks."""
    network.advance_to_due(media_id)
    network.claim(media_id)
    network.finish(media_id, found=found)


def show(network, post_id):
    within(network, post_id, show_post, post_id, network.row(post_id))
    network.settle()


def test_a_forbidden_photo_is_published_after_a_moderator_shows_it(network, ann, bob):
    made = network.photo(ann)
    complete(network, made.media[0], ON_LIST)
    network.settle()
    network.check()
    assert network.row(made.post).more.hidden == REVIEW
    assert find_post(network.rows, made.post, bob) is None and find_post(network.rows, made.post, ann)
    assert not network.medium(ann, made.media[0]).shown
    assert findings(network, ann) == [("post", made.post, "child_safety")]
    show(network, made.post)
    network.check()
    assert find_post(network.rows, made.post, bob)


def test_a_forbidden_photo_cannot_be_published_in_another_way(network, ann, bob):
    media_id = network.promise(ann).media
    network.store(ann, media_id)
    complete(network, media_id, ON_LIST)
    network.settle()
    assert findings(network, ann) == [("user", ann, "child_safety")]
    refused("in_review", network.run, ann, accounts.UpdateProfile(ann, avatar_media=media_id))
    album = network.album(ann, media_id, network.ready_medium(ann)).post
    other = network.post(ann)
    edit = posts.EditPost(ann, other, None, (), None, (), (network.row(other).media[0].media, media_id))
    network.run(ann, edit)
    network.settle()
    network.check()
    for post in (album, other):
        assert find_post(network.rows, post, bob) is None
        assert ("post", post, "child_safety") in findings(network, ann)
    show(network, album)
    network.run(ann, accounts.UpdateProfile(ann, avatar_media=media_id))
    network.settle()
    network.check()


def test_new_and_changed_posts_with_forbidden_words_wait(network, ann, bob):
    ready = network.ready_medium(ann)
    command = posts.CreatePost(ann, "bad", "", (), (ready,), None, WORDS)
    new = network.run(ann, command, posts.Created).post
    old = network.post(ann)
    network.run(ann, posts.EditPost(ann, old, "bad", (), None, (), None, None, WORDS))
    draft = posts.CreatePost(ann, "bad", "", (), (ready,), Choices(draft=True), WORDS)
    draft = network.run(ann, draft, posts.Created).post
    network.settle()
    network.check()
    assert sorted(findings(network, ann)) == [("post", one, "hate") for one in sorted((new, old, draft))]
    assert all(find_post(network.rows, one, bob) is None for one in (new, old, draft))
    network.run(ann, posts.EditPost(ann, draft, None, (), None, (), None, Choices(draft=False)))
    assert find_post(network.rows, draft, bob) is None
    for one in (new, old, draft):
        show(network, one)
        network.check()
        assert find_post(network.rows, one, bob)


def test_an_imported_post_with_forbidden_words_returns_to_its_date(network, ann, bob):
    new = network.post(ann)
    old = network.import_post(ann, "1", network.now - DAY_MS, review=WORDS).post
    network.start_imported(ann)
    network.settle()
    network.check()
    assert findings(network, ann) == [("post", old, "hate")]
    assert find_post(network.rows, old, bob) is None
    show(network, old)
    network.check()
    assert [seen.id for seen in grid_page(network.rows, ann, bob, None, 10).posts] == [new, old]


def texts(network, post):
    return [one.text for one in comments_page(network.rows, post, 0, None, 10, avatar_url).comments]


@pytest.fixture
def commented(network, ann, bob):
    """A post by ann with three comments by bob. The second one waits for a moderator."""
    post = network.post(ann)
    network.run(post, AddComment(bob, post, "one"))
    held = network.run(post, AddComment(bob, post, "two", WORDS), Added).comment
    network.run(post, AddComment(bob, post, "three"))
    network.settle()
    assert texts(network, post) == ["three", "one"] and network.row(post).comments == 2
    assert findings(network, bob) == [("comment", held, "hate")]
    return post, held


def test_a_held_comment_is_published_at_its_place(network, bob, commented):
    post, held = commented
    decide(network, bob, "dismiss", ("comment", held))
    network.settle()
    network.check()
    assert texts(network, post) == ["three", "two", "one"]


@pytest.mark.parametrize("deleted", ["post", "author of the comment"])
def test_held_comments_end_with_their_post_and_author(network, ann, bob, commented, deleted):
    post, _ = commented
    if deleted == "post":
        network.delete(ann, post)
    else:
        network.run(bob, DeleteAccount(bob))
    network.settle()
    network.check()
    network.run(ann, DeleteAccount(ann))
    network.run(bob, DeleteAccount(bob))
    network.settle()
    network.collect_all()
    assert network.leftovers() == set()


def test_a_held_profile_is_used_after_a_moderator_has_read_it(network, ann):
    def profile():
        account = USERS.get(network.rows, UserKey(ann))
        return account.display_name, account.bio

    before = profile()
    network.run(ann, accounts.UpdateProfile(ann, "Bad", "bad bio", review=WORDS))
    network.settle()
    assert profile() == before and findings(network, ann) == [("user", ann, "hate")]
    decide(network, ann, "dismiss", ("user", ann))
    assert profile() == ("Bad", "bad bio")
    network.run(ann, accounts.UpdateProfile(ann, "Worse", review=WORDS))
    network.run(ann, accounts.UpdateProfile(ann, "Ann"))
    decide(network, ann, "dismiss", ("user", ann))
    assert profile() == ("Ann", "bad bio")


def test_the_classifier_only_reports(network, ann, bob):
    made, later = network.photo(ann), network.photo(ann)
    for one in (made, later):
        complete(network, one.media[0], PictureChecks(classify=True))
    home = partition_of(ann)
    assert [media for media, _ in checked_media.waiting(network.rows, home, 0, 10)] == [
        made.media[0],
        later.media[0],
    ]
    command = checks.Classified(made.media[0], (Review("classifier", "nudity", "0.97"),))
    for _ in range(2):
        network.run(ann, command)
    network.delete(ann, later.post)
    network.run(ann, checks.Classified(later.media[0], command.findings))
    network.settle()
    network.check()
    assert checked_media.waiting(network.rows, home, 0, 10) == []
    assert find_post(network.rows, made.post, bob)
    assert findings(network, ann) == [("post", made.post, "nudity")]


def test_texts_that_wait_do_not_protect_the_profile(network, ann):
    network.run(ann, accounts.UpdateProfile(ann, "Rude", "words"))
    network.run(ann, accounts.UpdateProfile(ann, "Bad", review=WORDS))
    for action in ("remove", "dismiss"):
        decide(network, ann, action, ("user", ann))
        account = USERS.get(network.rows, UserKey(ann))
        assert (account.display_name, account.bio) == ("", "")
