"""The step in which a season loses its only organiser, and gets another one."""

from tests.node.features.contests.clubs import in_days
from tests.node.features.promises.agreements import GROUP, Place
from tests.node.features.promises.contest_steps import ORGANISER, ContestSteps
from tests.node.features.promises.machine import ADMIN, ANY, YES, step
from tests.node.features.promises.people_steps import PeopleSteps
from tests.node.features.promises.sights import FORMER_JUDGE, FORMER_MEMBER, VISITOR


class SeasonSteps(ContestSteps, PeopleSteps):
    @step(member=["ben", "cat"], which=ANY, of_group=YES, is_for_members=YES, is_published=YES)
    def leave_season(
        self, member: str, which: int, of_group: bool, is_for_members: bool, is_published: bool
    ) -> None:
        """The organiser deletes their account, before the closing or after the results. The step needs all
        members, because each deletion leaves less to explore."""
        model, earlier = self.model, self.open_contest
        if model.deleted:
            return
        while is_for_members and member not in model.members_only:
            self.switch_members_only(member)
        is_for_members = member in model.members_only
        season, contest_id = self.begin_season(member, of_group and member in model.circles[GROUP])
        place = model.contests[contest_id]
        for author in (member, "ann"):
            self.enter_contest(which, by_file=True, replaces=False, author=author)
        self.add_judges(which, "revoke", is_closed=False)
        entry_id = self.open_entry(which, "ann")
        if entry_id and is_published:
            self.show_to_visitors(entry_id, is_for_members)
        place.owner = FORMER_MEMBER
        model.judges |= {key: FORMER_JUDGE for key in model.judges if key[0] == contest_id}
        self.delete_account(member, is_meant=True)
        if entry_id:
            assert entry_id in self.site.entries, "an entry was destroyed with its organiser's account"
            self.succeed(season, place)
            if not is_published:
                self.show_to_visitors(entry_id, is_for_members)
            self.ask(ORGANISER, "open season", "DELETE", f"{season}/restrictions")
            place.audience |= set() if place.choice == GROUP else {VISITOR}
            self.check()
        self.open_contest = earlier

    def begin_season(self, member: str, of_group: bool) -> tuple[str, int]:
        """Return the season's path and the id of its contest, which becomes the open one."""
        body = {"title": "Winter", "group_id": self.group.id if of_group else None}
        season_id = self.ask(member, "season", "POST", "/v1/contests/seasons", json=body)["id"]
        body = {"theme": "Snow", "deadline": in_days(30), "season_id": season_id}
        self.open_contest = int(self.ask(member, "contest", "POST", "/v1/contests", json=body)["id"])
        self.model.contests[self.open_contest] = Place(member, set(), choice=GROUP if of_group else None)
        return f"/v1/contests/seasons/{season_id}", self.open_contest

    def show_to_visitors(self, entry_id: int, is_for_members: bool) -> None:
        """The entrant agrees to visitors, but an organiser whose account is for members only does not."""
        place = self.model.contests[self.open_contest]
        self.publish_results(0, "judges")
        self.switch_entry(entry_id)
        if is_for_members:
            place.audience.discard(VISITOR)
            self.check()

    def succeed(self, season: str, place: Place) -> None:
        """Entrants have agreed to whoever organises."""
        if place.choice == GROUP:
            assert self.ask(ORGANISER, "take over season", "POST", f"{season}/take-over")
        else:
            path, body = season.replace("contests", "admin"), {"user_id": self.users[ORGANISER].id}
            assert self.ask(ADMIN, "name organiser", "PUT", f"{path}/organiser", json=body) is not None
        place.owner = ORGANISER
        self.model.agree(place, "ann", {ORGANISER})
        self.check()
