"""Floods of sign-ups, and other groups of accounts that are decided as one."""

import pytest

from node.features.accounts.commands import UpdateProfile
from node.features.deletion.commands import DeleteAccount
from node.features.follows import reads as listings
from node.features.follows.commands import Follow
from node.features.moderation import account_group_commands as groups
from node.features.moderation import case_commands as cases
from node.features.moderation import decision_log_commands as decision_log
from node.features.moderation.account_group_commands import MakeGroup, NoteSignUp
from node.features.moderation.case_commands import DECIDED, OPEN
from node.features.moderation.decision_commands import Appeal, notices
from node.features.moderation.decision_log_commands import DecideGroup, UndoLogged
from node.features.moderation.decision_messages import Decision, Item
from node.features.posts.commands import Created, CreatePost
from node.features.posts.comment_commands import AddComment
from node.features.posts.reads import grid_page
from node.social.findings import Finding
from node.social.keys import SITE_PARTITION, UserKey
from node.social.people import NOBODY
from node.social.records import USERS
from node.social.visibility import is_limited
from tests.node.features.checks.test_commands import WORDS
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.moderation_fixture import MODERATOR, decide, report
from tests.node.social.social_fixture import avatar_url, refused

MOST, WINDOW_MS = 50, 600_000
FLOOD = 500


def join(network, name, partition, *, invited=False):
    """Sign up as a node does it for somebody without an invitation."""
    user = network.sign_up(name, partition)
    if not invited:
        network.run_in(SITE_PARTITION, NoteSignUp(user, MOST, WINDOW_MS), bool)
    return user


def decide_group(network, case, *actions):
    content = Decision(actions, (), "spam", MODERATOR, case, 10**9)
    decision = network.run_in(SITE_PARTITION, DecideGroup(content, False), int)
    network.settle()
    return decision


def states(network, users):
    accounts = [USERS.get(network.rows, UserKey(user)) for user in users]
    return {(account.state, is_limited(account)) for account in accounts}


def listed(network):
    found, after = [], None
    while True:
        page = listings.directory(network.rows, 256, NOBODY, after, 100, avatar_url)
        found += [int(user.id) for user in page.users]
        if page.after is None:
            return found
        after = page.after


@pytest.mark.slow
def test_a_flood_of_accounts_that_post_is_invisible_and_one_entry_in_the_queue():
    network = MediaNetwork()
    member = network.sign_up("member", 3)
    guests = [join(network, f"guest{n}", n, invited=True) for n in range(100)]
    guests += [join(network, f"early{n}", n) for n in range(5)]
    network.now += 61_000
    fakes = []
    for number in range(FLOOD):
        fakes.append(join(network, f"fake{number}", number % 256))
        if number % 5 == 0:
            network.post(fakes[-1])
        if number % 50 == 0:
            network.run(member, Follow(member, fakes[-1]))
            network.settle()
    network.settle()
    [(case_id, case)] = cases.queue(network.rows, OPEN, None, 10)
    assert (case.kind, case.members, case.categories) == ("flood", FLOOD, ("flood",))
    assert sorted(listed(network)) == sorted([member, *guests])
    assert states(network, fakes) == {("active", True)} and states(network, guests) == {("active", False)}
    assert listings.latest_authors(network.rows, 256, 10) == []
    assert listings.followers(network.rows, member, NOBODY, None, 10, avatar_url).users == ()
    refused("forbidden", grid_page, network.rows, fakes[-1], member, None, 10)
    network.check()

    report(network, Finding("user", fakes[7], fakes[7], "report", "spam", by=member))
    report(network, Finding("user", fakes[8], fakes[8], "report", "spam", by=member))
    first = decide(network, fakes[7], "suspend", ("user", fakes[7]))
    network.settle()
    [(_, case)] = cases.queue(network.rows, OPEN, None, 10)
    assert case.open_items == 1  # the rest of the flood is still to be decided
    network.run(fakes[7], Appeal(fakes[7], first, "I am real"))
    network.settle()
    assert [one.kind for _, one in cases.queue(network.rows, OPEN, None, 10)] == ["flood", "account"]
    decide(network, fakes[7], "restore", ("decision", first))
    network.settle()
    assert cases.reporter_weight(network.rows, fakes[9]) == cases.WEIGHT_MIN
    decision = decide_group(network, case_id, "suspend")
    rest = [fake for fake in fakes if fake != fakes[7]]
    assert states(network, rest) == {("suspended", True)} and cases.queue(network.rows, OPEN, None, 10) == []
    assert states(network, fakes[7:8]) == {("suspended", False)}  # the appeal has ended the limit
    network.run(fakes[9], Appeal(fakes[9], decision, "I am real, too"))
    network.settle()
    decide(network, fakes[9], "restore", ("decision", decision))
    network.settle()
    assert states(network, fakes[9:10]) == {("active", False)}
    assert not decision_log.find(network.rows, decision).undone_ms  # it stands for all others
    network.run_in(SITE_PARTITION, UndoLogged(decision, MODERATOR))
    network.settle()
    assert states(network, set(rest) - {fakes[9]}) == {("active", True)}
    assert states(network, (fakes[7], fakes[9])) == {("active", False)}
    decide_group(network, case_id, "dismiss")
    assert states(network, fakes) == {("active", False)} and len(listed(network)) == FLOOD + 106
    late = [join(network, f"late{number}", number) for number in range(MOST + 10)]
    network.settle()
    assert states(network, late) == {("active", False)}  # a moderator said that these are real people
    assert cases.queue(network.rows, DECIDED, None, 1)[0][0] == case_id
    for number in range(4 * MOST):
        join(network, f"fake again{number}".replace(" ", "_"), number)
    [(other, _)] = cases.queue(network.rows, OPEN, None, 10)
    assert other != case_id


def test_dismissing_a_flood_publishes_what_checks_held_back():
    network = MediaNetwork()
    users = [join(network, f"user{number}", number) for number in range(MOST + 1)]
    network.settle()
    album = network.ready_medium(users[0])
    post = network.run(users[0], CreatePost(users[0], "bad", "", (), (album,), None, WORDS), Created).post
    network.run(users[1], UpdateProfile(users[1], "Bad", review=WORDS))
    shown = network.post(users[2])
    network.run(shown, AddComment(users[2], shown, "bad", WORDS))
    network.settle()
    [(case_id, case)] = cases.queue(network.rows, OPEN, None, 10)
    assert case.open_items == 3 and not network.row(post).published
    decide_group(network, case_id, "dismiss")
    network.check()
    assert network.row(post).published and network.row(shown).comments == 1
    assert USERS.get(network.rows, UserKey(users[1])).display_name == "Bad"


def test_a_group_member_reads_nothing_about_the_others():
    network = MediaNetwork()
    users = [join(network, f"user{number}", number % 2) for number in range(MOST + 1)]
    post = network.post(users[0])
    report(network, Finding("post", post, users[0], "words", "hate"))
    [(case_id, _)] = cases.queue(network.rows, OPEN, None, 10)
    content = Decision(("suspend",), (Item("post", post),), "spam", MODERATOR, case_id, 10**9)
    network.run_in(SITE_PARTITION, DecideGroup(content, False), int)
    network.settle()
    listed = [[item.id for _, one in notices(network.rows, user) for item in one.items] for user in users]
    assert listed == [[post], *[[]] * MOST]


def test_a_busy_evening_is_no_flood():
    network = MediaNetwork()
    for number in range(3 * MOST):
        join(network, f"user{number}", number)
        network.now += 2 * WINDOW_MS // MOST
    assert cases.queue(network.rows, OPEN, None, 10) == []
    assert len(list(groups.RECENT_SIGN_UPS.scan(network.rows, SITE_PARTITION))) <= MOST


def test_the_next_flood_has_a_case_of_its_own():
    network = MediaNetwork()
    first = [join(network, f"one{number}", number) for number in range(MOST + 1)]
    network.settle()
    [(case_id, _)] = cases.queue(network.rows, OPEN, None, 10)
    decide_group(network, case_id, "suspend")
    more = join(network, "more", 9)
    network.settle()
    [(other, _)] = cases.queue(network.rows, OPEN, None, 10)
    assert other != case_id and more in cases.members(network.rows, other, 0, 1000)
    for user in first:
        network.run(user, DeleteAccount(user))
    network.settle()
    assert network.dead_letters() == 0


def test_moderators_can_decide_about_chosen_accounts():
    network = MediaNetwork()
    users = [network.sign_up(f"user{number}", number) for number in range(20)]

    def make(kind="network", accounts=tuple(users[:10]), case=0):
        return network.run_in(SITE_PARTITION, MakeGroup(kind, users[0], accounts, case), int)

    case_id = make()
    assert make(accounts=tuple(users[5:12]), case=case_id) == case_id
    assert cases.find(network.rows, case_id).members == 12
    for code, arguments in (
        ("invalid_field", {"kind": "planet"}),
        ("invalid_field", {"accounts": ()}),
        ("not_found", {"case": 5}),
        ("not_found", {"case": case_id, "kind": "invited"}),
    ):
        refused(code, make, **arguments)
    decision = decide_group(network, case_id, "limit")
    assert states(network, users[:12]) == {("active", True)} and states(network, users[12:]) == {
        ("active", False)
    }
    assert decision_log.find(network.rows, decision).accounts == 12
    network.run_in(SITE_PARTITION, UndoLogged(decision, MODERATOR))
    network.settle()
    assert states(network, users) == {("active", False)}
    refused("invalid_field", decide_group, network, case_id, "remove")
