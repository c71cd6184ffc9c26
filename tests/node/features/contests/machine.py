"""Runs a contest on the state machine."""

from node.features.contests.commands import CloseContest, CreateContest
from node.features.contests.entry_commands import EntryFields, PutEntry
from node.features.contests.marking_commands import MarkChange, SetMarks
from node.features.contests.report_commands import EntryReported, ReportEntry
from node.features.contests.result_commands import EndMarking, PublishResults
from node.features.contests.rows import (
    CONTESTS,
    ContestKey,
    ContestTerms,
    EntryPhoto,
    all_entries,
    published_placings,
)
from node.social.entry_photos import EntryTexts
from node.social.validation import DAY_MS


class Show:
    def __init__(self, network, organiser, *, season=0, audience="", classes=(), **terms):
        self.network, self.organiser = network, organiser
        self.terms = ContestTerms("Water", network.now + DAY_MS, **terms)
        command = CreateContest(organiser, self.terms, season, audience, classes)
        self.id = network.run(season or organiser, command)
        self.season = self.row.season

    @property
    def row(self):
        return CONTESTS.get(self.network.rows, ContestKey(self.id))

    def do(self, kind, *fields, by=None, **named):
        return self.network.run(self.id, kind(by or self.organiser, self.id, *fields, **named))

    def enter(self, author, title=None, original=None, **fields):
        post = self.network.post(author)
        medium = self.network.row(post).media[0]
        photo, title = EntryPhoto(post, medium.media, original or medium.original), title or str(post)
        return self.do(PutEntry, 0, EntryFields(title, title.casefold(), **fields), photo, by=author)

    def mark(self, user, marks, comment=None, **marker):
        """Give points by entry."""
        changes = tuple(MarkChange(entry, int(2 * points), comment) for entry, points in marks.items())
        self.network.run(self.id, SetMarks(self.id, user, changes, **marker))

    def report(self, user, entry_id):
        """Returns the entry's post."""
        entry = all_entries(self.network.rows, self.id)[entry_id]
        report = EntryReported(user, False, entry.photo.post, EntryTexts(entry.title, ""), "spam", "")
        self.network.run(user, ReportEntry(entry_id, report))
        return entry.photo.post

    def publish(self, **barred):
        self.do(PublishResults, **barred)
        return {line.entry: line for line in published_placings(self.network.rows, self.id)}

    def judge(self, marks):
        """Close, mark and publish. Returns the awards."""
        self.do(CloseContest)
        self.mark(self.organiser, marks, "Well seen")
        return {entry: line.award for entry, line in self.publish().items()}


def hold_contests(network, organiser, entrant, group_audience):
    """Leave a row in each table of contests."""
    judged = Show(network, organiser)
    judged.judge({judged.enter(entrant): 17})
    voted = Show(network, organiser, season=judged.season, judging="members")
    entry = voted.enter(organiser)
    voted.do(CloseContest)
    voted.mark(entrant, {entry: 5})
    voted.report(entrant, entry)
    voted.do(EndMarking)
    Show(network, organiser, audience=group_audience).do(CloseContest)
    Show(network, organiser)
