"""Edits, likes, bookmarks and retractions of messages, on the state machine."""

from node.features.deletion.commands import DeleteAccount
from node.features.media.edit_commands import UNUSED_MS
from node.features.media.upload_commands import ExpireUploads
from node.features.messages.commands import DeleteMessage, RetractMessage
from node.features.messages.mark_commands import EditMessage, MarkMessage
from node.features.moderation.message_report_commands import ReportMessage
from node.social.conversation_rows import MESSAGE_MARKS, MessageMarks, find_reported, marks_of
from node.social.media import message_of
from tests.node.features.messages.test_commands import group_of, send, talk, texts
from tests.node.features.moderation.test_legal_holds import hold, kept
from tests.node.social.media_fixture import all_rows
from tests.node.social.social_fixture import refused


def test_only_members_mark_a_message_and_only_its_sender_changes_it(network, ann, bob, cat):
    pair = talk(network, ann, bob)
    message = send(network, ann, pair)
    for code, command in (
        ("not_found", MarkMessage(cat, pair, message, True)),
        ("not_found", EditMessage(cat, pair, message, "Mine")),
        ("not_found", RetractMessage(cat, pair, message)),
        ("forbidden", EditMessage(bob, pair, message, "Mine")),
        ("forbidden", RetractMessage(bob, pair, message)),
        ("invalid_field", EditMessage(ann, pair, message, " ")),
    ):
        refused(code, network.run, pair, command)


def test_marks_end_with_their_account_and_with_their_message(network, ann, bob, cat):
    group = group_of(network, ann, bob, cat)
    message = send(network, ann, group)
    for user in (bob, cat, cat):
        network.run(group, MarkMessage(user, group, message, True, True))
    network.run(bob, DeleteAccount(bob))
    network.settle()
    assert marks_of(network.rows, group, message) == MessageMarks(0, (cat,), (cat,))
    network.run(group, DeleteMessage(ann, group, message, True))
    refused("not_found", network.run, group, EditMessage(ann, group, message, "Again"))
    assert not list(all_rows(network.rows, MESSAGE_MARKS))


def test_an_edit_hides_nothing_from_moderators_and_legal_holds(network, ann, bob):
    pair = talk(network, ann, bob)
    hold(network, "user", ann, ann)
    message, _ = send(network, ann, pair, "first"), send(network, bob, pair, "stop")
    network.run(bob, ReportMessage(bob, pair, message, "hate", ""))
    network.settle()
    for text in ("second", "third"):
        network.run(pair, EditMessage(ann, pair, message, text))
    assert texts(network, bob, pair) == ["stop", "third"]
    assert [copy.text for _, copy in find_reported(network.rows, message).messages] == [
        "first",
        "third",
        "stop",
    ]
    assert kept(network, "message") == [("changed", "first"), ("changed", "second")]


def test_retracted_photos_go_after_a_day_and_reported_ones_stay_with_their_case(network, ann, bob):
    pair, photos = talk(network, ann, bob), [network.ready_medium(ann) for _ in range(2)]
    messages = [send(network, ann, pair, "", (photo,)) for photo in photos]
    network.run(bob, ReportMessage(bob, pair, messages[1], "hate", ""))
    network.settle()
    for message in messages:
        network.run(pair, RetractMessage(ann, pair, message))
    network.settle()
    assert [message_of(network.medium(ann, photo)) for photo in photos] == [0, messages[1]]
    network.now += UNUSED_MS + 1000
    network.run(ann, ExpireUploads())
    network.settle()
    network.check()
    assert [photo for photo in photos if network.medium(ann, photo)] == photos[1:]
