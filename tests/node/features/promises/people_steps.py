"""The steps that change who belongs to an audience: blocks, the group's members and deleted accounts."""

from tests.node.features.promises.agreements import FOLLOWER, FOLLOWERS_OF, GROUP
from tests.node.features.promises.machine import ANY, MEMBER, YES, Machine, pick, step
from tests.node.features.promises.sights import FORMER_MEMBER
from tests.node.node_fixture import PASSWORD


class PeopleSteps(Machine):
    @step(2, member=MEMBER, other=ANY, follows_again=YES)
    def block_or_unblock(self, member, other, follows_again):
        """There is one block at a time, so that most photos keep their readers."""
        if self.model.blocks:
            self.unblock(*min(self.model.blocks), follows_again)
        else:
            self.block(member, pick({*FOLLOWER} - {member}, other))
        self.check()

    def block(self, member, other):
        if self.ask(member, "block", "POST", f"/v1/users/{self.users[other].id}/block") is not None:
            self.model.blocks.add((member, other))
            self.model.circles[FOLLOWERS_OF[member]].discard(other)
            self.model.circles[FOLLOWERS_OF[other]].discard(member)

    def unblock(self, member, other, follows_again):
        if self.ask(member, "unblock", "DELETE", f"/v1/users/{self.users[other].id}/block") is not None:
            self.model.blocks.remove((member, other))
        followed = member if FOLLOWER[member] == other else other
        path = f"/v1/users/{self.users[followed].id}/follow"
        if follows_again and self.ask(FOLLOWER[followed], "follow", "POST", path) is not None:
            self.model.circles[FOLLOWERS_OF[followed]].add(FOLLOWER[followed])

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

    @step(member=["ben", "cat"], is_meant=[True, False, False])
    def delete_account(self, member, is_meant):
        """This step is rare, because it leaves less to explore. Only a group's albums may stay."""
        model, body = self.model, {"password": PASSWORD}
        if not is_meant or self.ask(member, "goodbye", "POST", "/v1/users/me/delete", json=body) is None:
            return
        model.deleted.add(member)
        model.blocks = {pair for pair in model.blocks if member not in pair}
        model.circles[FOLLOWERS_OF[member]].clear()
        for place in model.albums.values():
            if place.owner == member and GROUP in place.audience:
                place.owner = FORMER_MEMBER
        self.check({(name, original) for name, original in model.originals if name == member})
        assert member not in self.site.owners.values(), "an album outlasts its account"
