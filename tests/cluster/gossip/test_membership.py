"""Membership by gossip: probes, help by others, suspicions, refutations, and what a slow node does."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.gossip import messages
from cluster.gossip.membership import (
    BOOT_SHIFT,
    DESCRIBE_INTERVAL_MS,
    HEALTH_MAX,
    INDIRECT_PROBES_MAX,
    LATE_MS,
    REVISIT_INTERVAL_MS,
    SUSPICION_MS_MIN,
    SUSPICION_UNCONFIRMED,
    Membership,
    MembershipStatistics,
    Send,
    StateChanged,
)
from cluster.gossip.messages import (
    ACCUSERS_MAX,
    NEWS_BYTES_MAX,
    Ack,
    Description,
    DescriptionNews,
    Gossip,
    IndirectPing,
    Nack,
    Ping,
    State,
    StateNews,
)

ME, ADA, BOB, CAM, DAN = (letter * 16 for letter in (b"m", b"a", b"b", b"c", b"d"))
ALIVE, SUSPECT, UNREACHABLE = State.ALIVE, State.SUSPECT, State.UNREACHABLE
BOOT = 3
MINE = BOOT << BOOT_SHIFT


class Node:
    """One core, whose peers are played by the test. Peers respond to pings unless they are in `silent`."""

    def __init__(self, *others):
        self.now = 0
        self.core = Membership(ME, BOOT, lambda n: 0, 0)
        self.core.set_members(others)
        self.silent = set()
        self.helpful = True  # those that do not respond get Nacks from the others
        self.sent = []
        self.changes = []

    def take(self, effects):
        for effect in effects:
            if isinstance(effect, StateChanged):
                self.changes.append((effect.node, effect.before, effect.after))
                continue
            assert len(messages.encode(effect.message)) <= NEWS_BYTES_MAX + 100
            self.sent.append(effect)
            match effect:
                case Send(to, Ping(number)) if to not in self.silent:
                    self.receive(to, Ack(number))
                case Send(to, IndirectPing(number, target)) if to not in self.silent and self.helpful:
                    self.receive(to, Nack(number) if target in self.silent else Ack(number))

    def receive(self, sender, message):
        self.take(self.core.receive(sender, message, self.now))

    def tell(self, sender, *states):
        self.receive(sender, Gossip(states))

    def bring(self, one, incarnation, state):
        """Bring a node into a state."""
        self.tell(BOB, StateNews(one, incarnation, state, (BOB, CAM, DAN) if state else ()))
        if state is UNREACHABLE:
            self.silent = {one}
            self.pass_time(SUSPICION_MS_MIN)
            self.silent = set()
        assert self.core.state(one) is state

    def pass_time(self, ms):
        end = self.now + ms
        while self.core.next_deadline() <= end:
            self.now = max(self.now, self.core.next_deadline())
            self.take(self.core.tick(self.now))
        self.now = end

    def latest(self, kind, to=None):
        return [one.message for one in self.sent if type(one.message) is kind and to in (None, one.to)][-1]


def state_of(message, node):
    return next(news for news in message.states if news.node == node)


@pytest.fixture
def node():
    return Node(ADA, BOB, CAM, DAN)


# --- probes ------------------------------------------------------------------------------------------
def test_nodes_that_respond_stay_alive(node):
    node.pass_time(10_000)
    assert not node.changes and node.core.health == 0
    assert {one.to for one in node.sent if isinstance(one.message, Ping)} == {ADA, BOB, CAM, DAN}
    assert node.core.statistics().alive == 5


def test_a_silent_node_is_suspected_with_the_help_of_others_and_then_unreachable(node):
    node.silent = {ADA}
    node.pass_time(1_500)
    assert node.changes == [(ADA, ALIVE, SUSPECT)]
    assert {one.to for one in node.sent if isinstance(one.message, IndirectPing)} == {BOB, CAM, DAN}
    assert state_of(node.latest(Ping, ADA), ADA).state is SUSPECT  # the suspect learns it
    node.pass_time(SUSPICION_UNCONFIRMED * SUSPICION_MS_MIN)
    assert node.changes == [(ADA, ALIVE, SUSPECT), (ADA, SUSPECT, UNREACHABLE)]
    assert node.core.health == 0  # the helpers sent Nacks, so this node is fine


def test_a_node_is_alive_if_only_the_direct_path_is_broken(node):
    class Broken(set):
        def __contains__(self, one):  # helpers reach Ada
            return one == ADA and isinstance(node.sent[-1].message, Ping)

    node.silent = Broken()
    node.pass_time(5_000)
    assert any(isinstance(one.message, IndirectPing) for one in node.sent)
    assert not node.changes


def test_a_broken_link_causes_a_probe_at_once(node):
    node.silent = {ADA}
    node.take(node.core.link_lost(ADA, 0))
    assert [one.to for one in node.sent] == [ADA]
    node.take(node.core.link_lost(ADA, 0))
    assert len(node.sent) == 1  # it is running already
    assert node.core.link_lost(b"x" * 16, 0) == []


def test_a_response_of_another_node_does_not_count(node):
    node.silent = {ADA, BOB, CAM, DAN}
    node.pass_time(0)
    (ping,) = (one for one in node.sent if isinstance(one.message, Ping))
    other = next(one for one in (ADA, BOB) if one != ping.to)
    node.receive(other, Ack(ping.message.number))
    node.pass_time(5_000)
    assert (ping.to, ALIVE, SUSPECT) in node.changes


def test_distant_nodes_get_more_time(node):
    round_trip = 150
    node.silent = {ADA, BOB, CAM, DAN}
    pending = []
    for _ in range(600):
        node.pass_time(10)
        pending += [(node.now, one) for one in node.sent if isinstance(one.message, Ping)]
        node.sent.clear()
        due = [one for sent, one in pending if sent + round_trip <= node.now]
        pending = [(sent, one) for sent, one in pending if sent + round_trip > node.now]
        for one in due:
            node.receive(one.to, Ack(one.message.number))
    assert not node.changes and node.core.health == 0


def test_the_usual_round_trip_is_that_of_the_nodes_that_are_pinged():
    """In a large cluster, most nodes never respond to this one."""
    node = Node(*(bytes([number]) * 16 for number in range(40)))
    for _ in range(20):
        node.silent = set(node.core._members)
        node.sent.clear()
        node.pass_time(node.core.next_deadline() - node.now)
        pings = [one for one in node.sent if isinstance(one.message, Ping)]
        node.now += 200
        for ping in pings:
            node.receive(ping.to, Ack(ping.message.number))
    node.silent = set()
    assert node.core.round_trip_ms() > 150
    node.pass_time(20_000)
    assert node.core.round_trip_ms() < 10


# --- help for others ---------------------------------------------------------------------------------
def test_a_helper_passes_the_response_on(node):
    node.receive(ADA, IndirectPing(77, BOB, 100))
    assert node.latest(Ack, ADA).number == 77


def test_a_helper_reports_silence_before_the_requester_gives_up(node):
    node.silent = {BOB}
    node.receive(ADA, IndirectPing(77, BOB, 100))
    node.pass_time(90)
    assert node.latest(Nack, ADA).number == 77


def test_the_help_is_limited(node):
    node.silent = {BOB}
    for number in range(INDIRECT_PROBES_MAX + 10):
        node.receive(ADA, IndirectPing(number, BOB, 1000))
    assert sum(one.to == BOB for one in node.sent if isinstance(one.message, Ping)) == INDIRECT_PROBES_MAX


# --- states ------------------------------------------------------------------------------------------
@pytest.mark.parametrize("known", State)
@pytest.mark.parametrize("learned", [(incarnation, state) for incarnation in (4, 5, 6) for state in State])
def test_the_higher_incarnation_counts_and_then_the_worse_state(node, known, learned):
    node.bring(ADA, 5, known)
    node.changes.clear()
    node.tell(BOB, StateNews(ADA, *learned))
    # Nobody considers a node unreachable because others do: it is suspected, and can refute that.
    new = (learned[0], min(learned[1], SUSPECT))
    after = new[1] if new > (5, known) else known
    assert node.core.state(ADA) is after
    assert node.changes == ([] if after is known else [(ADA, known, after)])


def test_a_suspicion_of_this_node_is_refuted(node):
    node.receive(ADA, Ping(1, (StateNews(ME, MINE, SUSPECT, (ADA,)),)))
    assert state_of(node.latest(Ack, ADA), ME) == StateNews(ME, MINE + 1, ALIVE)
    assert (node.core.refuted, node.core.health) == (1, 1)
    node.tell(BOB, StateNews(ME, MINE, UNREACHABLE))  # late
    assert node.core.refuted == 1


@pytest.mark.parametrize("incarnation", [MINE - 1, MINE + (1 << BOOT_SHIFT), messages.COUNTER_MAX])
def test_news_of_another_boot_is_not_refuted(node, incarnation):
    node.receive(ADA, Ping(1, (StateNews(ME, incarnation, UNREACHABLE),)))
    assert node.core.refuted == 0
    assert state_of(node.latest(Ack, ADA), ME).incarnation == MINE  # which is the reply to an older boot


def test_a_restarted_node_is_alive_again(node):
    node.bring(ADA, (7 << BOOT_SHIFT) + 12, UNREACHABLE)
    node.tell(ADA, StateNews(ADA, 8 << BOOT_SHIFT, ALIVE))
    assert node.core.state(ADA) is ALIVE


@pytest.mark.parametrize(("accusers", "percent"), [((BOB,), 100), ((BOB, CAM), 37), ((BOB, CAM, DAN), 0)])
def test_confirmed_suspicions_end_earlier(node, accusers, percent):
    node.tell(BOB, StateNews(ADA, 1, SUSPECT, accusers))
    longer = SUSPICION_MS_MIN * (SUSPICION_UNCONFIRMED - 1) * percent // 100
    assert node.core.expires_at(ADA) == SUSPICION_MS_MIN + longer


def test_accusers_are_collected(node):
    node.tell(BOB, StateNews(ADA, 1, SUSPECT, (BOB,)))
    node.tell(CAM, StateNews(ADA, 1, SUSPECT, (CAM,)))
    node.tell(DAN, StateNews(ADA, 1, SUSPECT, (DAN, BOB)))
    node.receive(BOB, Ping(1))
    assert state_of(node.latest(Ack), ADA).accusers == (BOB, CAM, DAN)
    assert len((BOB, CAM, DAN)) == ACCUSERS_MAX


def test_two_nodes_need_no_confirmation():
    node = Node(ADA)
    node.silent = {ADA}
    node.pass_time(100 + 3 * 300 + 2 * SUSPICION_MS_MIN)
    assert node.core.state(ADA) is UNREACHABLE


def test_unreachable_nodes_are_visited_and_can_return(node):
    node.bring(ADA, 1, UNREACHABLE)
    node.sent.clear()
    node.silent = {ADA}
    node.pass_time(2 * REVISIT_INTERVAL_MS)
    assert state_of(node.latest(Ping, ADA), ADA).state is UNREACHABLE
    node.receive(ADA, Ack(0, (StateNews(ADA, 2, ALIVE),)))
    assert node.core.state(ADA) is ALIVE


# --- local health ------------------------------------------------------------------------------------
def test_a_disconnected_node_doubts_itself(node):
    node.silent, node.helpful = {ADA, BOB, CAM, DAN}, False
    node.pass_time(1_000)
    assert node.core.health > 0
    node.pass_time(60_000)
    assert node.core.health == HEALTH_MAX
    assert node.core.statistics().unreachable == 4
    node.silent = set()
    for one in (ADA, BOB, CAM, DAN):
        node.tell(one, StateNews(one, 1 << BOOT_SHIFT, ALIVE))
    node.pass_time(60_000)
    assert node.core.health == 0


def test_a_paused_node_waits_for_the_messages_that_arrived_meanwhile(node):
    node.silent = {ADA, BOB, CAM, DAN}
    node.pass_time(10)
    (ping,) = (one for one in node.sent if isinstance(one.message, Ping))
    node.now += 5_000
    node.take(node.core.tick(node.now))
    node.now += LATE_MS
    node.receive(ping.to, Ack(ping.message.number))
    assert not node.changes
    assert not any(isinstance(one.message, IndirectPing) for one in node.sent)


def test_a_suspicion_that_arrives_after_a_pause_ends_in_time(node):
    node.tell(BOB, StateNews(CAM, 1, SUSPECT, (BOB, DAN, ADA)))
    node.now = 3_600_000
    node.silent = {ADA}
    node.tell(BOB, StateNews(ADA, 1, SUSPECT, (BOB, CAM, DAN)))
    node.take(node.core.tick(node.now))
    assert node.core.state(CAM) is SUSPECT  # its refutation may have arrived
    node.pass_time(SUSPICION_MS_MIN)
    assert node.core.state(ADA) is node.core.state(CAM) is UNREACHABLE


# --- members -----------------------------------------------------------------------------------------
def test_only_members_have_a_state(node):
    stranger = b"s" * 16
    node.tell(stranger, StateNews(stranger, 1, ALIVE), StateNews(ADA, 1, SUSPECT))
    assert node.core.state(stranger) is UNREACHABLE and node.core.state(ADA) is SUSPECT
    node.receive(stranger, Ping(5))  # it may have joined just now
    assert node.latest(Ack, stranger).number == 5
    node.core.set_members((BOB, stranger))
    assert node.core.state(stranger) is ALIVE and node.core.state(ADA) is UNREACHABLE
    assert node.core.state(ME) is ALIVE
    node.pass_time(3_000)
    assert node.core.statistics() == MembershipStatistics(3, 0, 0, health=0, refuted=0)


def test_a_probe_ends_if_its_target_leaves(node):
    node.silent = {ADA, BOB, CAM, DAN}
    node.pass_time(10)
    node.core.set_members(())
    node.pass_time(5_000)
    assert not node.changes and node.core.neighbours() == []


# --- descriptions ------------------------------------------------------------------------------------
def test_descriptions_are_passed_on_unless_they_are_older(node):
    here, there = Description("10.0.0.1:8002", "a"), Description("10.0.0.2:8002", "b", level=3)
    node.core.describe(here, 0)
    node.core.describe(there, DESCRIBE_INTERVAL_MS - 1)  # too early
    assert node.core.description(ME) == here
    node.receive(ADA, Gossip((), (DescriptionNews(ADA, 2, there),)))
    node.receive(BOB, Gossip((), (DescriptionNews(ADA, 1, here), DescriptionNews(b"s" * 16, 1, here))))
    assert node.core.description(ADA) == there and node.core.description(b"s" * 16) is None
    node.receive(CAM, Ping(1))
    assert {news.description for news in node.latest(Ack).descriptions} == {here, there}


# --- bad input ---------------------------------------------------------------------------------------
@pytest.mark.parametrize(
    "data",
    [
        b"",
        messages.encode([9, 1]),
        messages.encode([1, -1]),
        messages.encode([1, 1, [[b"short", 1, 0]]]),
        messages.encode([1, 1, [[ADA, 1, 3]]]),
        messages.encode([1, 1, [[ADA, 1, 1, [ADA] * (ACCUSERS_MAX + 1)]]]),
        messages.encode([3, 1, ADA, 0]),
        messages.encode([5, [], [[ADA, 1, ["x" * 301]]]]),
        messages.encode([5, [], [[ADA, 1, ["\x00"]]]]).replace(b"\x00", b"\xff"),
        messages.encode([1, 1, [], [], b"x" * messages.MESSAGE_BYTES_MAX]),
    ],
)
def test_bad_messages_are_rejected(data):
    with pytest.raises(msgspec.DecodeError):
        messages.decode(data)


IDS = st.sampled_from([ME, ADA, BOB, CAM, DAN, b"s" * 16])
NUMBERS = st.integers(0, 12) | st.sampled_from([MINE, MINE + 1, messages.COUNTER_MAX])
STATES = st.builds(StateNews, IDS, NUMBERS, st.sampled_from(State), st.lists(IDS, max_size=3).map(tuple))
DESCRIBED = st.builds(DescriptionNews, IDS, NUMBERS, st.builds(Description, st.text(max_size=20)))
NEWS = (st.lists(STATES, max_size=5).map(tuple), st.lists(DESCRIBED, max_size=3).map(tuple))
MESSAGES = st.one_of(
    *(st.builds(kind, NUMBERS, *NEWS) for kind in (Ping, Ack, Nack)),
    st.builds(IndirectPing, NUMBERS, IDS, st.integers(1, 1000), *NEWS),
    st.builds(Gossip, *NEWS),
)


@pytest.mark.slow
@given(st.lists(st.tuples(IDS, MESSAGES, st.integers(0, 400)), max_size=30))
def test_any_messages_leave_a_consistent_view(received):
    node = Node(ADA, BOB, CAM, DAN)
    for sender, message, later in received:
        assert messages.decode(messages.encode(message)) == message
        node.receive(sender, message)
        node.pass_time(later)
        states = [node.core.state(one) for one in (ADA, BOB, CAM, DAN)]
        found = node.core.statistics()
        assert found.alive - 1 == states.count(ALIVE) and found.suspect == states.count(SUSPECT)
        assert found.unreachable == states.count(UNREACHABLE)
        assert node.core.next_deadline() >= node.now


# --- heartbeats --------------------------------------------------------------------------------------
def beat(node, seconds, senders=(ADA, BOB, CAM, DAN)):
    for _ in range(4 * seconds):
        for sender in senders:
            node.core.heartbeat_received(sender, node.now)
        node.pass_time(250)


def test_heartbeats_replace_most_pings_until_there_is_news(node):
    beat(node, 5)
    node.sent.clear()
    beat(node, 10)
    assert len(node.sent) == 10
    node.tell(BOB, StateNews(ADA, 5, ALIVE))
    node.sent.clear()
    beat(node, 1)
    assert len(node.sent) > 1 and node.core.health == 0


def test_a_missing_heartbeat_is_noticed_as_soon_as_a_missing_response(node):
    beat(node, 5)
    node.silent = {ADA}  # since its last heartbeat, 250 ms ago
    for sender in (BOB, CAM, DAN):
        node.core.heartbeat_received(sender, node.now)
    node.pass_time(200)
    assert node.changes == [(ADA, ALIVE, SUSPECT)]


def test_a_node_that_only_stops_its_heartbeats_is_not_suspected(node):
    beat(node, 5)
    beat(node, 5, (BOB, CAM, DAN))
    assert not node.changes and node.core.health == 0
