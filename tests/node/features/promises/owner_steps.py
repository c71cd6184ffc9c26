"""The steps that give an album another owner: hand-overs, and take-overs by the group's leader."""

from collections.abc import Iterable

from tests.node.features.promises.agreements import FOLLOWER, GROUP
from tests.node.features.promises.machine import ANY, GUEST_PICTURES, YES, pick, step
from tests.node.features.promises.people_steps import PeopleSteps
from tests.node.features.promises.sights import PICTURE_OF

LEADER = "moderator"


class OwnerSteps(PeopleSteps):
    @step(2, where=ANY, other=ANY, to=ANY, is_accepted=[True, True, False])
    def hand_over(self, where: int, other: int, to: int, is_accepted: bool) -> None:
        """Between the offer and the answer, the owner moves another album into the offered one."""
        model, (album_id, place) = self.model, self.album(where)
        members = model.people(place.readers) & {*FOLLOWER} - {place.owner} if place else ()
        if (member := pick(members, to)) is None:
            return
        path, body = f"/v1/albums/{album_id}/hand-over", {"user_id": self.users[member].id}
        if not self.ask(place.owner, "offer", "PUT", path, json=body):
            return
        former, named = place.owner, self.tree(album_id)
        self.move_into(album_id, other)
        before = self.site
        self.ask(member, "answer", *(("POST", f"{path}/accept") if is_accepted else ("DELETE", path)))
        self.follow_copies(before)
        owners = self.site.owners
        passed = [id for id in named if is_accepted and owners[id] == member]
        for place in map(model.albums.get, passed):
            model.agree(place, former, {member})
            model.tell(place.comments, {member})
            place.invited.add(former)
        self.passed_on(passed, former, member)

    @step(2, where=ANY, other=ANY, returns=YES)
    def take_over(self, where: int, other: int, returns: bool) -> None:
        """The owner moves another album into one of the group, and leaves. Nobody has agreed to the leader,
        who thus gets only what the group sees. The former owner keeps no access."""
        model, members = self.model, self.model.circles[GROUP]
        of_group = (id for id in self.site.albums if model.albums[id].choice == GROUP)
        if (album_id := pick((id for id in of_group if self.site.owners[id] != LEADER), where)) is None:
            return
        former = self.site.owners[album_id]
        self.move_into(album_id, other)
        before = self.site
        if former in members:
            self.join_or_leave(former)
        if self.ask(LEADER, "take over", "POST", f"/v1/albums/{album_id}/take-over") is None:
            return
        named = [id for id in self.tree(album_id) if model.albums[id].choice == GROUP]
        self.follow_copies(before)
        owners = self.site.owners
        passed = {album_id, *(id for id in named if owners[id] == LEADER)}
        for place in map(model.albums.get, passed):
            place.invited.discard(former)
        self.passed_on(passed, former, LEADER)
        if returns:
            self.join_or_leave(former)

    def tree(self, album_id: int) -> list[int]:
        ids = [album_id]
        for parent_id in ids:
            ids += [id for id, album in self.site.albums.items() if album.parent == parent_id]
        return ids

    def move_into(self, album_id: int, number: int) -> None:
        """Move another album of the same owner into this one."""
        owner = self.site.owners[album_id]
        if [*self.site.owners.values()].count(owner) == 1:
            self.make_album(owner, pick(["me", GROUP], number))
        others = (id for id, name in self.site.owners.items() if name == owner and id != album_id)
        if inner_id := pick(others, number):
            body = {"parent_id": str(album_id)}
            self.ask(owner, "move album", "PATCH", f"/v1/albums/{inner_id}", json=body)
        self.look()

    def passed_on(self, album_ids: Iterable[int], former: str, member: str) -> None:
        """Check albums that have a new owner. Only the photos of guests may pass with them."""
        model, pictures = self.model, set()
        is_closed = former in model.private | model.members_only
        for album_id in album_ids:
            place = model.albums[album_id]
            place.owner = member
            if place.choice == GROUP or (place.choice == "everyone" and not is_closed):
                model.choose_audience(place, place.choice)
            else:  # Nobody has chosen the new owner's followers or visitors.
                place.choice = None
            pictures |= {*place.photos} & {*GUEST_PICTURES}
            self.links.pop(album_id, None)
        model.check(self.site, {(former, blob) for blob in PICTURE_OF if PICTURE_OF[blob] in pictures})
