"""Pauses of the collection expire by the clock of the node that sees them."""

from node.blobs.expiring_pauses import ExpiringPauses


def test_a_pause_is_valid_until_its_value_has_not_changed_for_the_limit():
    pauses = ExpiringPauses(600)
    assert pauses.observe({}, 0) == [] and not pauses.is_any_valid
    assert pauses.observe({"a": "1"}, 10) == [] and pauses.is_any_valid
    assert pauses.observe({"a": "1"}, 609) == [] and pauses.is_any_valid
    assert pauses.observe({"a": "2"}, 650) == [] and pauses.is_any_valid  # renewed
    assert pauses.observe({"a": "2"}, 1249) == [] and pauses.is_any_valid
    assert pauses.observe({"a": "2"}, 1250) == ["a"] and not pauses.is_any_valid
    assert pauses.observe({}, 1251) == [] and not pauses.is_any_valid


def test_two_backups_do_not_end_each_others_pause():
    pauses = ExpiringPauses(600)
    pauses.observe({"a": "1", "b": "1"}, 0)
    assert pauses.observe({"a": "1", "b": "2"}, 600) == ["a"] and pauses.is_any_valid
    assert pauses.observe({"b": "2"}, 700) == [] and pauses.is_any_valid
