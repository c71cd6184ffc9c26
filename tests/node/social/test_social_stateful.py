"""Random commands on posts, media, likes and comments, with messages and work in random order."""

import msgspec
from hypothesis import HealthCheck, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from cluster.partition.commands import FEATURE_LEVEL, Refused
from node.features.accounts import commands as accounts
from node.features.blocks import commands as blocks
from node.features.deletion import commands as account_deletion
from node.features.follows import commands as follows
from node.features.media import upload_commands as uploads
from node.features.media.focal_point_commands import SetFocus
from node.features.moderation import decision_commands as decisions
from node.features.moderation import report_commands as reports
from node.features.posts import commands as posts
from node.features.posts import comment_commands as comments
from node.features.posts import like_commands as likes
from node.features.posts.choices import Choices
from node.features.posts.draft_commands import PublishScheduled
from node.social import media_jobs as jobs
from node.social import records as tables
from node.social.audiences import AUDIENCES
from node.social.feature_levels import Level
from tests.node.social.media_fixture import MediaNetwork, all_rows, parts
from tests.node.social.moderation_fixture import MODERATOR, decide
from tests.storage.examples import examples

USERS = 4
# Large photos, some with the same parts, which the last one has twice.
LARGE = [parts("a", "b"), parts("a", "b", "c"), parts("b", "c", "b")]
NUMBERS = st.integers(min_value=0, max_value=1 << 16)
CHOICES = st.builds(
    Choices,
    date=st.sampled_from([None, "", "1954", "2090-01", "1954-07-12"]),
    shows=st.sampled_from([None, (), ("camera",)]),
    draft=st.sampled_from([None, None, True, False]),
    publish_at_ms=st.sampled_from([None, None, 0, 500, 5000]),
    audience=st.sampled_from([None, None, *AUDIENCES]),
    mentions=st.sampled_from([None, (), (0, 1), (1, 2, 3)]),  # places of users
)
REFUSALS = {
    *("not_found", "forbidden", "conflict", "invalid_field", "invalid_media", "unauthenticated"),
    "upload_expired",
}
ACTIONS = [
    *("hide", "remove", "delete", "sensitive", "warn", "limit", "suspend", "dismiss"),
    *("hide limit", "remove suspend", "sensitive warn"),
]


class Lives(RuleBasedStateMachine):
    """When no messages are pending, all rows agree; after the deletion of all accounts, no rows are left."""

    @initialize(level=st.sampled_from([FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL - 1]))
    def begin(self, level):
        self.network = MediaNetwork()
        self.network.level = level  # the fixture checks that older nodes know all messages
        self.users = [self.network.sign_up(f"user{i}", partition=i * 60) for i in range(USERS)]
        self.posts = []
        self.comments = []
        self.refused = set()

    def attempt(self, run, *arguments, **named):
        try:
            return run(*arguments, **named)
        except Refused as refusal:
            assert refusal.code in REFUSALS, refusal
            return None

    def user(self, number):
        return self.users[number % USERS]

    def pick(self, things, number):
        return things[number % len(things)] if things else None

    def media_of(self, owner, state=None):
        scan = tables.MEDIA.scan(self.network.rows, owner)
        return [key.media for key, medium in scan if state is None or medium.state == state]

    def all_jobs(self):
        return [key.media for key, _ in all_rows(self.network.rows, tables.JOBS)]

    # --- posts and media ---------------------------------------------------------------------------------
    @rule(who=NUMBERS)
    def post_photo(self, who):
        made = self.attempt(self.network.photo, self.user(who))
        if made:
            self.posts.append(made.post)

    @rule(who=NUMBERS)
    def post_whole(self, who):
        made = self.attempt(self.network.photo, self.user(who))
        if made:
            self.posts.append(made.post)
            self.network.make_ready(made.media[0])

    @rule(who=NUMBERS, which=st.sampled_from(LARGE))
    def post_large_photo(self, who, which):
        made = self.attempt(self.network.photo, self.user(who), parts=which)
        if made:
            self.posts.append(made.post)

    @rule()
    def collect(self):
        """Delete what has been unused for a day."""
        self.network.settle()
        self.network.collect_all()

    @rule(who=NUMBERS)
    def promise_post(self, who):
        made = self.attempt(self.network.promise_post, self.user(who))
        if made:
            self.posts.append(made.post)

    @rule(who=NUMBERS)
    def promise_medium(self, who):
        self.attempt(self.network.promise, self.user(who))

    @rule(who=NUMBERS, which=NUMBERS)
    def upload(self, who, which):
        media_id = self.pick(self.media_of(self.user(who), "awaiting"), which)
        if media_id:
            self.attempt(self.network.store, self.user(who), media_id)

    @rule(who=NUMBERS, which=st.lists(NUMBERS, min_size=1, max_size=4))
    def post_album(self, who, which):
        chosen = {self.pick(self.media_of(self.user(who)), n) for n in which} - {None}
        made = self.attempt(self.network.album, self.user(who), *sorted(chosen))
        if made:
            self.posts.append(made.post)

    @rule(who=NUMBERS, which=NUMBERS, choices=CHOICES)
    def post_with_choices(self, who, which, choices):
        author = self.user(who)
        media_id = self.pick(self.media_of(author), which)
        if media_id:
            command = posts.CreatePost(author, "", "", (), (media_id,), self.later(choices))
            made = self.attempt(self.network.run, author, command, posts.Created)
            if made:
                self.posts.append(made.post)

    @rule(which=NUMBERS, media=st.lists(NUMBERS, max_size=3), choices=CHOICES)
    def change_post(self, which, media, choices):
        post_id = self.pick(self.posts, which)
        row = self.network.row(post_id) if post_id else None
        if row:
            chosen = sorted({self.pick(self.media_of(row.author), n) for n in media} - {None})
            command = posts.EditPost(
                row.author, post_id, None, (), None, (), tuple(chosen) or None, self.later(choices)
            )
            self.attempt(self.network.run, post_id, command)

    def later(self, choices):
        people = tuple(self.users[place] for place in choices.mentions or ())
        choices = msgspec.structs.replace(choices, mentions=people if choices.mentions is not None else None)
        if self.network.level < Level.CONVERSATIONS:
            choices = msgspec.structs.replace(choices, audience=None, mentions=None)
        if not choices.publish_at_ms:
            return choices
        return msgspec.structs.replace(choices, publish_at_ms=self.network.now + choices.publish_at_ms)

    @rule()
    def publish_scheduled(self):
        self.network.now += 1000
        for user in self.users:
            self.network.run(user, PublishScheduled())

    @rule(who=NUMBERS, which=NUMBERS, x=st.integers(0, 100))
    def set_focus(self, who, which, x):
        media_id = self.pick(self.media_of(self.user(who)), which)
        if media_id:
            self.attempt(self.network.run, self.user(who), SetFocus(self.user(who), media_id, (x, 50)))

    @rule(which=NUMBERS)
    def claim(self, which):
        media_id = self.pick(self.all_jobs(), which)
        if media_id:
            self.attempt(self.network.claim, media_id)

    @rule(which=NUMBERS, end=st.sampled_from(["done", "alike", "failed", "permanent", "release"]))
    def end_attempt(self, which, end):
        media_id = self.pick(self.all_jobs(), which)
        if not media_id:
            return
        network, attempt = self.network, self.network.job(media_id).attempt
        if end in ("done", "alike"):
            self.attempt_stale(network.finish, media_id, end == "alike")
        elif end == "release":
            self.attempt_stale(network.run, media_id, jobs.ReleaseClaim(media_id, attempt))
        else:
            self.attempt_stale(network.fail, media_id, end == "permanent")

    def attempt_stale(self, run, *arguments):
        try:
            run(*arguments)
        except Refused as refusal:
            assert refusal.code == "stale_attempt", refusal

    @rule(which=NUMBERS)
    def fail_all_attempts(self, which):
        media_id = self.pick(self.all_jobs(), which)
        while media_id and self.network.job(media_id):
            self.network.advance_to_due(media_id)
            if self.network.claim(media_id):
                self.network.fail(media_id)

    @rule(which=NUMBERS, retry=st.booleans())
    def dead_letter(self, which, retry):
        letters = [key.media for key, _ in all_rows(self.network.rows, tables.FAILED_JOBS)]
        media_id = self.pick(letters, which)
        if media_id:
            command = jobs.RetryFailed(media_id) if retry else jobs.DropFailed(media_id)
            self.network.run(media_id, command)

    @rule(which=NUMBERS)
    def delete_post(self, which):
        post_id = self.pick(self.posts, which)
        if post_id and self.network.row(post_id):
            self.attempt(self.network.delete, self.network.row(post_id).author, post_id)

    @rule(minutes=st.integers(1, 20))
    def time_passes(self, minutes):
        self.network.now += minutes * 60_000
        for user in self.users:
            self.network.run(user, uploads.ExpireUploads())

    # --- likes, comments, people -------------------------------------------------------------------------
    @rule(who=NUMBERS, which=NUMBERS, take_back=st.booleans())
    def like(self, who, which, take_back):
        post_id = self.pick(self.posts, which)
        if post_id:
            kind = likes.Unlike if take_back else likes.Like
            self.attempt(self.network.run, post_id, kind(self.user(who), post_id))

    @rule(who=NUMBERS, which=NUMBERS)
    def comment(self, who, which):
        post_id = self.pick(self.posts, which)
        if post_id:
            answers, people = 0, ()
            if self.network.level >= Level.CONVERSATIONS:
                answers = self.pick([0, *self.comments], who >> 3) or 0
                people = tuple(self.users[: who % 3])
            command = comments.AddComment(self.user(who), post_id, "well seen", None, answers, people)
            made = self.attempt(self.network.run, post_id, command, comments.Added)
            if made:
                self.comments.append(made.comment)

    @rule(who=NUMBERS, which=NUMBERS)
    def delete_comment(self, who, which):
        comment_id = self.pick(self.comments, which)
        if comment_id:
            self.attempt(self.network.run, comment_id, comments.DeleteComment(self.user(who), comment_id))

    @rule(who=NUMBERS, private=st.booleans())
    def set_private(self, who, private):
        user = self.user(who)
        self.attempt(self.network.run, user, accounts.UpdateProfile(user, private=private))

    @rule(who=NUMBERS, which=NUMBERS)
    def set_avatar(self, who, which):
        user = self.user(who)
        media_id = self.pick([0, *self.media_of(user)], which)
        self.attempt(self.network.run, user, accounts.UpdateProfile(user, avatar_media=media_id))

    @rule(who=NUMBERS, suspended=st.booleans())
    def suspend(self, who, suspended):
        user = self.user(who)
        command = accounts.Suspend(user) if suspended else accounts.Unsuspend(user)
        self.attempt(self.network.run, user, command)

    @rule(who=NUMBERS, whom=NUMBERS, kind=st.sampled_from([blocks.BlockUser, blocks.UnblockUser]))
    def block(self, who, whom, kind):
        self.attempt(self.network.run, self.user(who), kind(self.user(who), self.user(whom)))

    @rule(who=NUMBERS, whom=NUMBERS)
    def follow(self, who, whom):
        author = self.user(whom)
        self.attempt(self.network.run, author, follows.Follow(author, self.user(who)))

    @rule(who=NUMBERS, sure=st.integers(0, 3))
    def delete_account(self, who, sure):
        if not sure:
            self.network.run(self.user(who), account_deletion.DeleteAccount(self.user(who)))

    # --- moderation --------------------------------------------------------------------------------------
    @rule(who=NUMBERS, which=NUMBERS, kind=st.sampled_from(["post", "comment", "user"]))
    def report(self, who, which, kind):
        subject = self.pick({"post": self.posts, "comment": self.comments, "user": self.users}[kind], which)
        if subject:
            command = reports.MakeReport(self.user(who), kind, subject, "spam", "")
            self.attempt(self.network.run, self.user(who), command)

    @rule(who=NUMBERS, which=st.lists(NUMBERS, min_size=1, max_size=4), actions=st.sampled_from(ACTIONS))
    def decide(self, who, which, actions):
        user = self.user(who)
        own = [
            ("post", post) for post in self.posts if (row := self.network.row(post)) and row.author == user
        ]
        own += [("comment", comment) for comment in self.comments] + [("user", user)]
        items = {self.pick(own, number) for number in which}
        self.attempt(decide, self.network, user, actions, *sorted(items), appeal_ms=10**6)

    @rule(who=NUMBERS, which=NUMBERS, end=st.sampled_from(["undo", "appeal", "restore", "dismiss"]))
    def end_decision(self, who, which, end):
        user = self.user(who)
        found = self.pick([decision for decision, _ in decisions.notices(self.network.rows, user)], which)
        if found and end == "undo":
            command = decisions.UndoDecision(user, found, MODERATOR, False)
            self.attempt(self.network.run, user, command)
        elif found and end == "appeal":
            self.attempt(self.network.run, user, decisions.Appeal(user, found, "no"))
        elif found:
            self.attempt(decide, self.network, user, end, ("decision", found))

    @rule()
    def delete_removed(self):
        self.network.now += 10**6
        for user in self.users:
            self.attempt(self.network.run, user, decisions.DeleteRemoved())

    # --- messages and work -------------------------------------------------------------------------------
    @precondition(lambda self: self.network.pending_pairs())
    @rule(which=NUMBERS, times=st.integers(1, 2))
    def deliver(self, which, times):
        self.network.deliver(self.pick(self.network.pending_pairs(), which), times)

    @precondition(lambda self: self.network.working_partitions())
    @rule(which=NUMBERS)
    def continue_work(self, which):
        self.network.continue_work(self.pick(self.network.working_partitions(), which))

    @rule()
    def settle(self):
        self.network.settle()
        self.network.check()

    def teardown(self):
        if not hasattr(self, "network"):
            return
        self.network.settle()
        self.network.check()
        for user in self.users:
            self.network.run(user, account_deletion.DeleteAccount(user))
        self.network.settle()
        assert self.network.dead_letters() == 0
        self.network.collect_all()
        assert self.network.leftovers() == set()


TestLives = Lives.TestCase
TestLives.settings = settings(
    max_examples=examples(30),
    stateful_step_count=40,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.data_too_large],
)
