"""Where push messages lead."""

from node.features.notifications.push_news import News
from node.features.notifications.push_texts import _url


def test_offered_seats_lead_to_their_event():
    assert _url(News("seats_offered", 1, 2, subject=7), "ada") == "/events/7"
