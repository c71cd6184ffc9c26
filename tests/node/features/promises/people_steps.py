"""The steps that change who belongs to an audience: follows, close friends, private accounts, accounts for
members only, blocks, the group's members and deleted accounts."""

from tests.node.features.promises.agreements import FOLLOWER, FOLLOWERS_OF, FRIENDS_OF, GROUP, MEMBERS
from tests.node.features.promises.machine import ANY, MEMBER, YES, Machine, pick, step
from tests.node.features.promises.sights import FORMER_MEMBER, VISITOR
from tests.node.node_fixture import PASSWORD


class PeopleSteps(Machine):
    def user_path(self, name: str) -> str:
        return f"/v1/users/{self.users[name].id}"

    @step(3, member=MEMBER, other=ANY, answer=["accept", "reject", None])
    def follow_other(self, member: str, other: int, answer: str | None) -> None:
        """Private accounts come first, because they can answer."""
        followed = pick(self.model.private, other) or member
        strangers = {*FOLLOWER, "moderator"} - {followed} - self.model.circles[FOLLOWERS_OF[followed]]
        if follower := pick(strangers, other):
            self.follow(follower, followed, answer)

    def follow(self, follower: str, followed: str, answer: str | None = "accept") -> None:
        model, pair = self.model, (follower, followed)
        is_sent = self.ask(follower, "follow", "POST", f"{self.user_path(followed)}/follow") is not None
        if is_sent and followed not in model.private:
            model.circles[FOLLOWERS_OF[followed]].add(follower)
        elif is_sent:
            model.follow_requests.add(pair)
            self.check()
            path = f"/v1/follow-requests/{self.users[follower].id}/{answer}"
            if answer and self.ask(followed, f"{answer} follower", "POST", path) is not None:
                model.follow_requests.remove(pair)
                model.circles[FOLLOWERS_OF[followed]] |= {follower} if answer == "accept" else set()
        self.check()

    @step(member=MEMBER, other=ANY, is_removed=YES)
    def end_follow(self, member: str, other: int, is_removed: bool) -> None:
        if (follower := pick(self.model.circles[FOLLOWERS_OF[member]], other)) is None:
            return
        if is_removed:
            answer = self.ask(member, "remove follower", "DELETE", f"/v1/followers/{self.users[follower].id}")
        else:
            answer = self.ask(follower, "unfollow", "DELETE", f"{self.user_path(member)}/follow")
        if answer is not None:
            self.model.end_follow(follower, member)
        self.check()

    @step(2, member=MEMBER, other=ANY)
    def change_close_friends(self, member: str, other: int) -> None:
        friends = self.model.circles[FRIENDS_OF[member]]
        if follower := pick(self.model.circles[FOLLOWERS_OF[member]], other):
            kind, method = ("remove friend", "DELETE") if follower in friends else ("add friend", "POST")
            if self.ask(member, kind, method, f"{self.user_path(follower)}/close-friend") is not None:
                friends ^= {follower}
            self.check()

    @step(2, member=MEMBER)
    def switch_privacy(self, member: str) -> None:
        """There is one private account at a time. Opening it accepts its requests, and is the owner's consent
        for their own photos, but nobody else's."""
        model = self.model
        member, is_private = min(model.private, default=member), not model.private
        kind = "private account" if is_private else "public account"
        if not self.ask(member, kind, "PATCH", "/v1/users/me", json={"private": is_private}):
            return
        model.private ^= {member}
        self.account_changed(member, is_opened=not is_private)
        model.circles[FOLLOWERS_OF[member]] |= {follower for follower, _ in model.follow_requests}
        model.follow_requests.clear()
        self.check()

    @step(2, member=MEMBER)
    def switch_members_only(self, member: str) -> None:
        """There is one such account at a time. Opening it is the owner's consent for their own photos and
        comments, but nobody else's."""
        model = self.model
        member, is_on = min(model.members_only, default=member), not model.members_only
        kind = "account for members" if is_on else "account for visitors"
        if not self.ask(member, kind, "PATCH", "/v1/users/me", json={"members_only": is_on}):
            return
        model.members_only ^= {member}
        self.account_changed(member, is_opened=not is_on)
        own = (text for text, writer in model.writers.items() if writer == member and not is_on)
        model.tell([text for text in own if model.texts[text] >= MEMBERS], {VISITOR})
        self.check()

    def account_changed(self, member: str, *, is_opened: bool) -> None:
        for place in self.model.places.values():
            if place.owner == member and place.choice == "everyone":
                self.model.choose_audience(place, "everyone")
                if is_opened:
                    self.model.agree(place, member)

    @step(2, member=MEMBER, other=ANY, follows_again=YES)
    def block_or_unblock(self, member, other, follows_again):
        """There is one block at a time, so that most photos keep their readers."""
        if self.model.blocks:
            self.unblock(*min(self.model.blocks), follows_again)
        else:
            self.block(member, pick({*FOLLOWER} - {member}, other))
        self.check()

    def block(self, member, other):
        if self.ask(member, "block", "POST", f"{self.user_path(other)}/block") is not None:
            self.model.blocks.add((member, other))
            self.model.end_follow(other, member)
            self.model.end_follow(member, other)

    def unblock(self, member, other, follows_again):
        if self.ask(member, "unblock", "DELETE", f"{self.user_path(other)}/block") is not None:
            self.model.blocks.remove((member, other))
        followed = member if FOLLOWER[member] == other else other
        if follows_again:
            self.follow(FOLLOWER[followed], followed)

    @step(2, member=[*FOLLOWER])
    def join_or_leave(self, member):
        members = self.model.circles[GROUP]
        kind, method = ("leave", "DELETE") if member in members else ("join", "PUT")
        if self.ask(member, kind, method, f"{self.group.path}/membership") is not None:
            members ^= {member}
            # The guest links of a group's album stop when its owner leaves.
            albums, audience = self.model.albums, {member, GROUP}
            self.links = {id: link for id, link in self.links.items() if albums[id].audience != audience}
        self.check()

    @step(member=["ben", "cat"], is_meant=YES)
    def delete_account(self, member, is_meant):
        """This step is rare, because it leaves less to explore. Only a group's albums may stay."""
        model, body = self.model, {"password": PASSWORD}
        if not is_meant or self.ask(member, "goodbye", "POST", "/v1/users/me/delete", json=body) is None:
            return
        model.deleted.add(member)
        model.blocks = {pair for pair in model.blocks if member not in pair}
        model.private.discard(member)
        model.members_only.discard(member)
        for other in self.users:
            model.end_follow(other, member)
            model.end_follow(member, other)
        for place in model.albums.values():
            if place.owner == member and place.choice == GROUP:
                place.owner = FORMER_MEMBER
        self.follow_copies(self.site)
        model.check(self.site, {(name, original) for name, original in model.originals if name == member})
        assert member not in self.site.owners.values(), "an album outlasts its account"
