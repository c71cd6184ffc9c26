"""The rows from which moderators are alerted, on the state machine."""

from node.features.moderation.report_commands import MakeReport
from node.features.notifications.alert_commands import NO_LETTER, AlertModerator
from node.social import moderator_news
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION
from node.social.moderator_news import KINDS, PAUSE_MS, EndModeratorNews
from node.social.stored_notifications import STORED_NOTIFICATIONS
from tests.node.social.social_fixture import SocialNetwork


def report(network, by, subject, category):
    """Return the kinds of alerts that wait afterwards."""
    network.run(by, MakeReport(by, "user", subject, category, ""))
    network.settle()
    return [kind for kind in KINDS if moderator_news.waiting(network.rows, kind)]


def end(network, kind):
    up_to = max(moderator_news.waiting(network.rows, kind).values())
    network.run(SITE_PARTITION, EndModeratorNews(KINDS.index(kind), up_to, has_alerted=True))


def test_a_second_report_counts_only_if_it_is_more_urgent():
    network = SocialNetwork()
    ada, ben, cem = (network.sign_up(name) for name in ("ada", "ben", "cem"))
    assert report(network, ada, ben, "spam") == ["new_reports"]
    end(network, "new_reports")
    assert report(network, ada, ben, "other") == []
    assert report(network, ada, ben, "self_harm") == ["urgent_report"]
    assert report(network, cem, ben, "self_harm") == ["urgent_report", "new_reports"]
    assert moderator_news.due_ms(network.rows, "urgent_report") == 0
    assert network.now < moderator_news.due_ms(network.rows, "new_reports") <= network.now + PAUSE_MS


def test_nothing_is_stored_while_a_member_has_version_1_1():
    network = SocialNetwork()
    network.level = Level.VERSION_1_1
    assert report(network, network.sign_up("ada"), network.sign_up("ben"), "self_harm") == []


def test_a_member_without_a_role_gets_no_alert():
    network = SocialNetwork()
    ada = network.sign_up("ada")
    network.run(ada, AlertModerator(ada, "urgent_report", 1, NO_LETTER))
    assert not any(STORED_NOTIFICATIONS.scan(network.rows, ada))
