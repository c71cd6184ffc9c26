"""Changes of usernames: former names stay with the account, and changes are limited."""

from node.features.accounts import username_commands
from node.features.accounts.username_commands import PERIOD_DAYS, TakeUsername
from node.features.deletion.commands import NAME_RESTS_MS, DeleteAccount
from node.features.site.roster import AccountFilter, accounts
from node.social.people import user_named, usernames
from storage.ids import PARTITIONS_MAX
from tests.node.node_fixture import PASSWORD
from tests.node.social.social_fixture import DAY_MS, refused, rows_with
from tests.node.web.visitors import Visitor

HOME = 5  # the partition of all new names


def rename(network, user, *names, partition=HOME):
    for name in names:
        network.run_in(partition, TakeUsername(user, name))
    network.settle()
    return usernames(network.rows, {user}).get(user)


def test_nobody_else_gets_a_former_name(network, ann, bob):
    assert rename(network, ann, "Anna") == "Anna"
    assert user_named(network.rows, 3, "ann") == user_named(network.rows, HOME, "anna") == ann
    refused("username_taken", network.sign_up, "ann", 3)
    refused("username_taken", network.run_in, 3, TakeUsername(bob, "ANN"))
    refused("invalid_field", rename, network, bob, "bob.")
    assert accounts(network.rows, PARTITIONS_MAX, "", 9, AccountFilter()).users == (ann, bob)
    assert rename(network, ann, "ann", partition=3) == "ann"


def test_limits_hold_for_simultaneous_changes_and_rejected_names_are_free(network, ann, monkeypatch):
    assert rename(network, ann, "one", "two", "three", "three") == "two"
    assert user_named(network.rows, HOME, "three") is None
    network.now += PERIOD_DAYS * DAY_MS + 1000
    monkeypatch.setattr(username_commands, "NAMES_MAX", 3)
    assert rename(network, ann, "three") == "two"
    assert rename(network, ann, "one") == "one"


def test_all_names_of_a_deleted_account_rest(network, ann):
    rename(network, ann, "anna")
    network.run_in(HOME, TakeUsername(ann, "late"))
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not rows_with(network.rows, ann)
    network.sign_up("late", HOME)
    for name, partition in (("ann", 3), ("anna", HOME)):
        refused("username_taken", network.sign_up, name, partition)
    network.now += NAME_RESTS_MS
    network.sign_up("anna", HOME)


async def test_old_links_lead_on_and_only_the_new_name_signs_in(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    page = "/settings/username"
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        taken = await visitor.send(page, page, username="Ben")
        assert taken.status_code == 422 and 'value="Ben"' in taken.text
        assert (await visitor.send(page, page, username="lovelace")).headers["location"] == "/@lovelace"
        assert (await visitor.get("/@ada", 303)).headers["location"] == "/@lovelace"
    assert (await ben.call("GET", "/v1/users/by-name/ada"))["username"] == "lovelace"
    await ben.post_photo(caption="For @ada")
    await node.settled()
    assert (await ada.call("GET", "/v1/notifications"))["notifications"][0]["type"] == "mention"
    old = await node.http.post("/v1/sessions", json={"username": "ada", "password": PASSWORD})
    assert old.status_code == 401
    await node.sign_in("lovelace")
    await ada.call("PUT", "/v1/users/me/username", json={"username": "countess"})
    assert (await ada.ask("PUT", "/v1/users/me/username", json={"username": "more"})).status_code == 409
