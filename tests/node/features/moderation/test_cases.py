"""The queue of the moderators: findings about an account join one case, and urgent cases come first."""

from node.features.deletion.commands import DeleteAccount
from node.features.moderation import case_commands as cases
from node.features.moderation.case_commands import CASES, DECIDED, OPEN, QUEUE
from node.social.feature_levels import Level
from node.social.findings import Finding
from tests.node.social.media_fixture import all_rows
from tests.node.social.moderation_fixture import report
from tests.node.social.social_fixture import SocialNetwork

HOUR_MS = 3600 * 1000


def finding(author, subject=0, category="spam", by=0, **more):
    kind = more.pop("kind", "post" if subject else "user")
    source = more.pop("source", "report" if by else "words")
    return Finding(kind, subject or author, author, source, category, by=by, **more)


def queue(network):
    return cases.queue(network.rows, OPEN, None, 100)


def test_all_findings_about_an_account_join_one_case():
    network = SocialNetwork()
    ada, ben, cat = (network.sign_up(name) for name in ("ada", "ben", "cat"))
    report(network, finding(ada, 7, by=ben), finding(ada, 7, by=cat), finding(ada, 8, by=ben))
    report(network, finding(ada, by=ben, category="hate"), finding(ada, 7, by=ben), finding(ada, 9))
    network.settle()
    [(case_id, case)] = queue(network)
    assert (case.account, case.items, case.open_items, case.reports, case.reporters) == (ada, 4, 4, 5, 2)
    assert case.categories == ("hate", "spam")
    assert {item for item, _ in cases.items(network.rows, case_id)} == {7, 8, 9, ada}
    assert cases.case_of(network.rows, ada) == case_id and cases.case_of(network.rows, ben) is None


def test_serious_old_and_often_reported_cases_come_first():
    network = SocialNetwork()
    accused = [network.sign_up(f"user{number}") for number in range(4)]
    report(network, finding(accused[0]), finding(accused[1], category="violence"))
    report(network, *[finding(accused[2], by=by) for by in range(1000, 1020)])
    assert [case.account for _, case in queue(network)] == [accused[2], accused[1], accused[0]]
    network.now += 100 * HOUR_MS
    report(network, finding(accused[3], category="violence"))
    assert [case.account for _, case in queue(network)][-1] == accused[3]
    first, *rest = queue(network)
    beyond = cases.place_in_queue(*first)
    assert cases.queue(network.rows, OPEN, beyond, 100) == rest
    assert cases.queue(network.rows, DECIDED, None, 100) == []


def test_a_full_queue_loses_no_case_and_no_acknowledged_report(monkeypatch):
    monkeypatch.setattr(cases, "OPEN_MAX", 2)
    network = SocialNetwork()
    ada, ben, cat, dan = (network.sign_up(name) for name in ("ada", "ben", "cat", "dan"))
    report(network, finding(ada), finding(ben, category="hate"), finding(cat, category="violence"))
    report(network, finding(dan, category="other"))
    network.settle()
    assert [case.account for _, case in queue(network)] == [cat, ben, ada]
    report(network, finding(dan, category="other", by=ada))
    assert [case.account for _, case in queue(network)] == [cat, ben, ada, dan]


def test_a_case_has_limits(monkeypatch):
    monkeypatch.setattr(cases, "ITEMS_MAX", 3)
    monkeypatch.setattr(cases, "REPORTS_MAX", 5)
    network = SocialNetwork()
    ada = network.sign_up("ada")
    report(network, *[finding(ada, subject, by=by) for by in range(100, 104) for subject in range(1, 6)])
    [(case_id, case)] = queue(network)
    assert (case.items, case.reports) == (3, 20) and len(cases.reports(network.rows, case_id)) <= 5


def test_the_case_of_a_deleted_account_is_deleted():
    network = SocialNetwork()
    ada, ben = network.sign_up("ada"), network.sign_up("ben")
    report(network, finding(ada), finding(ben))
    network.run(ada, DeleteAccount(ada))
    network.settle()
    assert [case.account for _, case in queue(network)] == [ben]
    report(network, finding(ada, 5))  # it was on its way
    network.settle()
    assert [case.account for _, case in queue(network)] == [ben]
    network.run(ben, DeleteAccount(ben))
    network.settle()
    tables = (CASES, QUEUE, cases.CASE_ITEMS, cases.CASE_REPORTS, cases.ACCUSED)
    assert not any(next(all_rows(network.rows, table), None) for table in tables)
    assert cases.counts(network.rows) == cases.CaseCounts(0, 0, 0) and network.dead_letters() == 0


def test_nothing_is_written_below_the_feature_level():
    network = SocialNetwork()
    network.level = Level.MODERATION - 1
    ada = network.sign_up("ada")
    network.run(ada, DeleteAccount(ada))
    assert not network.pending_pairs()
