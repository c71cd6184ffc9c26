"""The social state machine with uploads, media jobs and posts, and the invariants of all their rows."""

from collections import Counter

from blake3 import blake3

from node.features.album_access.rows import TRASHED_ALBUMS, link_holder
from node.features.album_access.tree_rows import CHILD_ALBUMS
from node.features.archives import commands as archives
from node.features.imports import commands as imports
from node.features.library import sheets
from node.features.library.reads import load_photos
from node.features.media import resumable_upload_commands as resumable_uploads
from node.features.media import upload_commands as uploads
from node.features.posts import commands as posts
from node.features.video import commands as videos
from node.operations.maintenance import check_rows
from node.social import blob_references as blobs
from node.social import grids, legal_rows, library_rows, media, publication, story_rows, trash_rows
from node.social import media_jobs as jobs
from node.social import records as tables
from node.social.audiences import COMMENT_AUDIENCES, audience_of
from node.social.custody import with_held
from node.social.hashtags import hashtags
from node.social.post_kinds import is_album_only
from node.social.post_states import is_draft, is_trashed, trash_stamp, why_hidden
from node.social.records import VariantPair
from node.social.validation import IMPORT_MARK_BYTES
from node.social.visibility import is_closed, story_of
from storage.ids import partition_of
from storage.keys import KeyDamaged
from storage.part_list import PART_BYTES, Part, PartList, list_name
from tests.node.social.social_fixture import DAY_MS, SocialNetwork
from tests.storage.declared import TABLES

JPEG = "image/jpeg"
EVERY_TABLE = [table for name, table in TABLES.items() if name.startswith("node.")]
KEPT_AFTER_DELETION = {
    "AnnouncementsKey",
    *("SiteProviderKey", "SpentTokenKey", "IndexFillKey", "ShelvesFilledKey"),  # they name no account
    *("NameKey", "RestingNameKey"),  # the names of deleted accounts stay reserved
    *("AuditKey", "AuditHeadKey", "SignUpInvitationKey", "InvitationUseKey"),  # belong to the site
    *("SiteTextKey", "LogoKey", "PushKeyKey", "KafkaListenerKey", "GenerationKey"),  # belong to the site, too
    *("HashListKey", "HashChunkKey", "ForbiddenWordKey", "TagRuleKey"),  # belong to the site
    *("ScheduleKey", "SiteCertificateKey", "LastAlertKey"),  # belong to the site
    *("MemberGroupKey", "NamedGroupKey", "ArchivedGroupKey", "GroupPolicyKey"),  # belong to the site
    *("GridStartKey", "RemakeKey", "CdnKey", "ObjectTotalKey"),  # belong to the partition
    *("ObjectKey", "LooseObjectKey", "RestoreKey", "PurgeKey"),  # deleted after a bucket or CDN has answered
    *(
        "CaseCountsKey",
        "CaseMemberKey",
        "ReporterKey",
        "LoggedKey",
        "RecentSignUpKey",
        "FloodKey",
    ),  # belong to the site
    *("HoldKey", "HeldKey", "KeptKey", "KeptFileKey", "HoldUseKey"),  # kept until a legal hold ends
    *("PositionKey", "ServerStatusKey", "SentKey", "ChoreKey"),  # of deliveries, which outlast an account
    "TerminalDecisionKey",  # it expires, and has only ids
    "LatestActionKey",  # of remote accounts; it expires
    *(
        "LocalActorKey",
        "RemoteFollowerKey",
        "DeletionsKey",
        "ServerRuleKey",
    ),  # the same; rules are the site's
    *("KnownKey", "HandleKey", "RemoteAccountKey", "RemoteObjectKey"),  # of other servers; they expire
    *("KeptReportKey", "KeptEntryKey"),
}


def parts(*names, size=PART_BYTES):
    """Return the parts of a large photo. Each name stands for the bytes of a part."""
    return PartList(Part(blake3(str(name).encode()).digest(), size) for name in names)


def all_rows(rows, table):
    """Yield all rows of a table, from all partitions."""
    for raw, value in rows.scan(b"", b"\xff" * 512):
        if raw[2] < 0x20:
            continue
        try:
            key = table.key.decode(raw)
        except KeyDamaged:
            continue
        yield key, table.codec.decode(raw, value)


class MediaNetwork(SocialNetwork):
    def __init__(self):
        super().__init__(256)
        self._pictures = 0

    # --- blobs -------------------------------------------------------------------------------------------
    def picture(self):
        """Return the hash of a new picture."""
        self._pictures += 1
        return blake3(self._pictures.to_bytes(8, "big")).digest()

    def store_blob(self, blob, media_id, owner, size=1000, mime=JPEG):
        """Store a blob in its partition and reference it."""
        home = blobs.blob_partition(blob)
        reserved = self.run_in(home, blobs.Reserve(blob, self.now + 60_000), blobs.Reserved)
        self.run_in(home, blobs.Reference(blob, reserved.index, media_id, owner, size, mime))
        return reserved.index

    def store_large(self, parts, media_id, owner, mime=JPEG):
        """Store the parts of a large blob and reference the whole. Returns its name."""
        self._pictures += 1
        number = blobs.PROVISIONAL | 1 << 62 | self._pictures
        encoded = parts.encode()
        name = list_name(encoded)
        for part in parts.parts:
            self.store_blob(part.hash, number, blobs.owner_of_parts(name), part.size, blobs.PART_TYPE)
        command = blobs.ReferenceParts(encoded, number, media_id, owner, mime)
        self.run_in(blobs.blob_partition(name), command)
        return name

    def variants(self, media_id, owner, blob, alike=False):
        """Store and reference what a worker would make of the picture, and return the hashes."""
        pairs = []
        for name in tables.VARIANTS:
            mark = b"same" if alike else name.encode()
            webp = blake3(blob + mark + b"webp").digest()
            jpeg = blake3(blob + mark + b"jpeg").digest()
            self.store_blob(webp, media_id, owner, 10, "image/webp")
            self.store_blob(jpeg, media_id, owner, 10, JPEG)
            pairs.append(VariantPair(webp, jpeg, 4, 3))
        return tuple(pairs)

    # --- media -------------------------------------------------------------------------------------------
    def promise(self, owner, size=1000, alt=""):
        return self.run(owner, uploads.PromiseUpload(owner, JPEG, size, alt), uploads.Promised)

    def begin_upload(self, owner, size, *, partial=False, metadata="", uploads_max=10, bytes_max=0):
        """Begin a resumable upload and return its id."""
        self._pictures += 1
        number = blobs.PROVISIONAL | 1 << 61 | self._pictures
        command = resumable_uploads.BeginUpload(
            owner, size, partial, metadata, number, uploads_max, bytes_max
        )
        return self.run(owner, command, resumable_uploads.Begun).upload

    def resumable(self, owner, upload):
        table = resumable_uploads.RESUMABLE
        return table.get(self.rows, table.key(owner, upload))

    def append(self, owner, upload, name, size=PART_BYTES, *, offset=None, replaces_last=False):
        """Store a part, whose bytes `name` stands for, and append it."""
        part, found = blake3(str(name).encode()).digest(), self.resumable(owner, upload)
        self.store_blob(part, found.number, owner, size, blobs.PART_TYPE)
        offset = found.offset if offset is None else offset
        self.run(owner, resumable_uploads.AppendPart(owner, upload, offset, part, size, replaces_last))

    def store(self, owner, media_id, blob=None, size=1000, mime=JPEG):
        blob = blob or self.picture()
        self.store_blob(blob, media_id, owner, size, mime)
        return self.run(owner, uploads.StoreUpload(owner, media_id, blob, size, mime), uploads.Stored)

    def claim(self, media_id, worker="w1", lives_ms=60_000):
        job = self.job(media_id)
        command = jobs.ClaimJob(media_id, job.attempt + 1, worker, self.now + lives_ms)
        return self.run(media_id, command, jobs.Claimed | None)

    def job(self, media_id):
        return tables.JOBS.get(self.rows, tables.JOBS.key(media_id))

    def advance_to_due(self, media_id):
        """Advance the clock to the time at which the medium's job is due."""
        self.now = max(self.now, self.job(media_id).due_ms)

    def finish(self, media_id, alike=False, found=None):
        """Report the claimed attempt as done. `found`: the results of checks."""
        job = self.job(media_id)
        blob = self.medium(job.owner, media_id).original
        variants = self.variants(media_id, job.owner, blob, alike)
        self.run(media_id, jobs.CompleteJob(media_id, job.attempt, 40, 30, "L00000fQ", variants, None, found))

    def make_ready(self, media_id, alike=False):
        self.advance_to_due(media_id)
        self.claim(media_id)
        self.finish(media_id, alike)

    def fail(self, media_id, permanent=False, reason="it broke"):
        self.run(media_id, jobs.FailJob(media_id, self.job(media_id).attempt, reason, permanent))

    def fail_all_attempts(self, media_id):
        """Let all attempts fail."""
        for _ in range(jobs.TRIES_MAX):
            self.advance_to_due(media_id)
            self.claim(media_id)
            self.fail(media_id)

    def ready_medium(self, owner):
        media_id = self.promise(owner).media
        self.store(owner, media_id)
        self.make_ready(media_id)
        return media_id

    def medium(self, owner, media_id):
        return media.get(self.rows, owner, media_id)

    # --- videos ------------------------------------------------------------------------------------------
    def begin_video(self, owner, steps):
        """Create a post with a video whose renditions are still to be made. Returns `posts.Created`."""
        made = self.photo(owner)
        self.make_video_ready(made.media[0], steps)
        return made

    def make_video_ready(self, media_id, steps=()):
        """Report the poster of a video, and what remains to be made."""
        owner = self.job(media_id).owner
        self.claim(media_id)
        variants = self.variants(media_id, owner, self.medium(owner, media_id).original)
        preview = self.new_blob(media_id, owner)
        video = tables.Video(duration_ms=30_000, has_sound=True, preview=preview)
        attempt = self.job(media_id).attempt
        command = videos.CompleteVideo(media_id, attempt, 640, 360, "L00000fQ", variants, video, steps)
        self.run(media_id, command)

    def fail_encoding(self, media_id):
        """Let the first step of a video's encoding fail for good."""
        self.run(media_id, videos.FailStep(media_id, 0, "it broke", tries_max=1))

    def new_blob(self, media_id, owner):
        """Store and reference new bytes. Returns their hash."""
        blob = self.picture()
        self.store_blob(blob, media_id, owner)
        return blob

    def record_piece(self, owner, media_id, step, piece, sizes=1):
        blobs = tuple(self.new_blob(media_id, owner) for _ in range(sizes))
        self.run(media_id, videos.RecordPiece(media_id, step, piece, blobs), bool)
        return blobs

    # --- posts -------------------------------------------------------------------------------------------
    def photo(self, author, caption="", alt="", parts=None):
        """Create a post whose photo is stored but not processed yet. `parts`: those of a large photo."""
        blob, size = self.picture(), 1000
        provisional = blobs.PROVISIONAL | self._pictures
        if parts is None:
            self.store_blob(blob, provisional, author)
        else:
            blob, size = self.store_large(parts, provisional, author), parts.size
        command = posts.CreatePhoto(
            author, caption, "", hashtags(caption), alt, blob, JPEG, size, provisional
        )
        return self.run(author, command, posts.Created)

    def post(self, author, caption=""):
        """Create a complete post."""
        made = self.photo(author, caption)
        self.make_ready(made.media[0])
        return made.post

    def imported_file(self, author, mime=JPEG, **more):
        """Store a new file for an imported post."""
        blob = self.picture()
        provisional = blobs.PROVISIONAL | self._pictures
        self.store_blob(blob, provisional, author)
        return imports.ImportedFile("", blob, mime, 1000, provisional, **more)

    def import_post(self, author, mark, created_ms, count=1, **more):
        """Import a post with new photos. Returns `imports.Imported`."""
        files = [self.imported_file(author) for _ in range(count)]
        mark = mark.encode().ljust(IMPORT_MARK_BYTES)
        command = imports.ImportPost(author, mark, created_ms, "", "", (), tuple(files), False, **more)
        return self.run(author, command, imports.Imported)

    def start_imported(self, author):
        """Let the waiting media of an author's partition be processed. Returns them."""
        waiting = imports.waiting_media(self.rows, partition_of(author), 1000)
        self.run(author, imports.StartImported(tuple(waiting)), int)
        for media_id in waiting:
            self.make_ready(media_id)
        return waiting

    def album(self, author, *media_ids):
        return self.run(author, posts.CreatePost(author, "", "", (), media_ids), posts.Created)

    def promise_post(self, author, size=1000):
        command = posts.PromisePost(author, "", "", (), "", JPEG, size)
        return self.run(author, command, uploads.Promised)

    def row(self, post_id):
        return tables.POSTS.get(self.rows, tables.POSTS.key(post_id))

    def delete(self, author, post_id):
        self.run(post_id, posts.DeletePost(author, post_id))

    def everything(self):
        """Return all rows except those of partition heads. A refused command must not change them."""
        return dict(self.rows.scan(b"", b"\xff" * 512))

    # --- invariants that hold when no messages and work are pending --------------------------------------
    def check(self):
        assert self.dead_letters() == 0
        self._check_posts()
        self._check_edges()
        self._check_likes()
        self._check_comments()
        self._check_media()
        self._check_blobs()
        self._check_libraries()

    def _check_libraries(self):
        """The sheets and values must be those that the rows give now."""
        rows, expected, values = self.rows, {}, Counter()
        for key, library in all_rows(rows, library_rows.LIBRARIES):
            covered = [k.media for k, _ in tables.MEDIA.scan(rows, key.owner) if k.media <= library.last]
            assert covered and not library.is_updating
            for photo in load_photos(rows, key.owner, covered).values():
                expected[key.owner, photo.id], names = sheets.line_of(photo)
                values.update((key.owner, tag) for tag in names)
        keys = [key for key, _ in all_rows(rows, library_rows.SHEETS)]
        lines = [((k.owner, id), line) for k in keys for id, line in sheets.read_sheet(rows, k).items()]
        assert sorted(lines) == sorted(expected.items())
        assert {tuple(k): row.photos for k, row in all_rows(rows, library_rows.LIBRARY_VALUES)} == values
        assert len(list(all_rows(rows, library_rows.SHEET_TEXTS))) == 4 * len(keys)
        assert not list(all_rows(rows, library_rows.LIBRARY_MARKS))

    def _check_posts(self):
        rows, t = self.rows, tables
        all_posts = {key.post: post for key, post in all_rows(rows, t.POSTS)}
        timelines = {(k.author, k.published): entry.post for k, entry in all_rows(rows, t.TIMELINES)}
        imported = {i for i, p in all_posts.items() if publication.is_imported(p)}
        listed = {i for i, p in all_posts.items() if i not in imported and not story_of(p)}
        published = {
            (all_posts[i].author, all_posts[i].published): i for i in listed if all_posts[i].published
        }
        assert timelines == published
        marks = {(k.author, k.mark): of.post for k, of in all_rows(rows, t.IMPORTS)}
        assert marks == {
            (p.author, p.more.imported): i for i, p in all_posts.items() if p.more and p.more.imported
        }
        unfinished = {(k.author, k.post) for k, _ in all_rows(rows, t.UNFINISHED)}
        drafts = {(k.author, k.post) for k, _ in all_rows(rows, t.DRAFTS)}
        outside = {i: p for i, p in all_posts.items() if not is_trashed(p)}
        assert drafts == {(p.author, i) for i, p in outside.items() if is_draft(p)}
        assert unfinished == {(p.author, i) for i, p in outside.items() if not p.published} - drafts
        self._check_grids({i: p for i, p in outside.items() if not story_of(p)})
        self._check_trash({i: p for i, p in all_posts.items() if i not in outside})
        self._check_stories({i: p for i, p in all_posts.items() if story_of(p)})
        heads = {k.author: (h.published, h.post, h.posts) for k, h in all_rows(rows, t.TIMELINE_HEADS)}
        want = {}
        for (author, place), post in sorted(published.items()):
            want[author] = (place, post, want.get(author, (0, 0, 0))[2] + 1)
        assert heads == want
        for post_id, post in all_posts.items():
            assert not post.deleting
            shown = [self.medium(post.author, entry.media) for entry in post.media]
            assert all(post_id in medium.posts for medium in shown)
            assert post.status == publication.status_of([medium.state for medium in shown])
            is_held = is_draft(post) or why_hidden(post) or is_trashed(post)
            is_published = post.status == "complete" and not is_held
            assert bool(post.published) == is_published
            assert bool(post.failure) == (post.status == "failed")
            for entry, medium in zip(post.media, shown, strict=True):
                assert (entry.original, entry.variants) == (medium.original, medium.variants)
                assert (entry.width, entry.placeholder) == (medium.width, medium.placeholder)

    def _check_grids(self, all_posts):
        """Each post except drafts is in its author's grid, once and in the order of its date, and each
        scheduled draft is in the schedule."""
        rows, t = self.rows, tables
        for author in {post.author for post in all_posts.values()}:
            listed = [post for _, post in grids.places(rows, author, grids.TOP, own=True)]
            accounts = with_held(rows, author)
            own = {i for i, p in all_posts.items() if p.author in accounts and not is_draft(p)}
            assert sorted(listed) == sorted(own)
            places = [place for place, _ in grids.places(rows, author, grids.TOP, own=False)]
            assert places == sorted(places, reverse=True)
            uploads = {post for _, post in grids.upload_places(rows, author, grids.TOP)}
            assert all(is_album_only(all_posts[i]) for i in uploads)
            assert len(places) == sum(bool(all_posts[i].published) for i in own - uploads)
        scheduled = {(k.at_ms, k.post) for k, _ in all_rows(rows, t.SCHEDULED)}
        times = {i: p.more.publish_at_ms for i, p in all_posts.items() if p.more}
        assert scheduled == {(at_ms, i) for i, at_ms in times.items() if at_ms}

    def _check_trash(self, trashed):
        rows, t = self.rows, trash_rows
        entries = dict(all_rows(rows, t.TRASH))
        want = {(p.author, trash_stamp(p)): i for i, p in trashed.items()}
        inner = {key.child for key, _ in all_rows(rows, CHILD_ALBUMS)}
        albums = [(k.album, a) for k, a in all_rows(rows, TRASHED_ALBUMS) if k.album not in inner]
        want |= {(link_holder(i, a), a.trashed): i for i, a in albums}
        assert {tuple(key): entry.id for key, entry in entries.items()} == want
        counted = {key: entry for key, entry in entries.items() if not entry.is_withheld}
        assert {(account, k.stamp) for k, account in all_rows(rows, t.TRASH_AGES)} == set(map(tuple, counted))
        totals = {k.account: total.posts + total.albums for k, total in all_rows(rows, t.TRASH_TOTALS)}
        assert totals == Counter(key.account for key in counted)

    def _check_stories(self, stories):
        """Each story that nobody hides is listed once, its highlights agree, and its views are counted."""
        rows, t = self.rows, story_rows
        running = {i: p for i, p in stories.items() if p.published and p.more.story.ends_ms > self.now}
        listed = {(k.author, k.published): of.story for k, of in all_rows(rows, t.STORIES)}
        assert listed == {(p.author, p.published): i for i, p in running.items()}
        heads = {k.author: (h.published, h.story) for k, h in all_rows(rows, t.STORY_HEADS)}
        places = sorted((p.author, p.published, i) for i, p in running.items())
        assert heads == {author: (published, i) for author, published, i in places}
        shown = Counter(i for _, one in all_rows(rows, t.HIGHLIGHTS) for i in one.stories)
        assert shown == {i: p.more.story.highlights for i, p in stories.items() if p.more.story.highlights}
        ends = {k.story: k.at_ms for k, _ in all_rows(rows, t.STORY_ENDS)}
        kept = {i for i in shown if i not in running and stories[i].published}
        assert ends == {i: p.more.story.ends_ms for i, p in stories.items() if i not in kept}
        views = Counter(k.story for k, _ in all_rows(rows, t.STORY_VIEWS))
        assert {k.story: count.views for k, count in all_rows(rows, t.STORY_COUNTS)} == views
        viewers = {(k.story, end.user): k.version for k, end in all_rows(rows, t.STORY_VIEWERS)}
        assert viewers == {(k.story, k.viewer): v.version for k, v in all_rows(rows, t.STORY_VIEWS)}
        assert views.keys() <= stories.keys() - kept

    def _check_edges(self):
        """Check counts, and that both ends of follows, likes, comments and references of media agree."""
        findings = []
        for key, _ in all_rows(self.rows, tables.USERS):
            findings += check_rows.check_counts(self.rows, key.user)
            findings += check_rows.check_ends(self.rows, key.user)
        for key, _ in all_rows(self.rows, tables.POSTS):
            findings += check_rows.check_counts_of_post(self.rows, key.post)
            findings += check_rows.check_ends_of_post(self.rows, key.post)
        for key, _ in all_rows(self.rows, tables.PART_LISTS):
            findings += check_rows.check_ends_of_list(self.rows, key.hash)
        assert not findings

    def _check_likes(self):
        rows, t = self.rows, tables
        likes = {(k.post, k.user): like.version for k, like in all_rows(rows, t.LIKES)}
        assert {(k.post, e.user): k.version for k, e in all_rows(rows, t.LIKE_LIST)} == likes
        assert {post for post, _ in likes} <= {k.post for k, _ in all_rows(rows, t.POSTS)}

    def _check_comments(self):
        rows, t = self.rows, tables
        found = {k.comment: (k.post, c.author) for k, c in all_rows(rows, t.COMMENTS)}
        held = {k.comment: (k.post, h.comment.author) for k, h in all_rows(rows, t.HELD_COMMENTS)}
        assert not found.keys() & held.keys()
        found |= held
        for key, kept in all_rows(rows, COMMENT_AUDIENCES):
            assert found[key.comment] == (key.post, kept.writer)
        assert {k.comment: of.post for k, of in all_rows(rows, t.COMMENT_POSTS)} == {
            comment: post for comment, (post, _) in found.items()
        }
        assert {post for post, _ in found.values()} <= {k.post for k, _ in all_rows(rows, t.POSTS)}

    def _check_media(self):
        rows, t = self.rows, tables
        found = {(k.owner, k.media): m for k, m in all_rows(rows, t.MEDIA)}
        stored = {media_id for (_, media_id), m in found.items() if m.state == "stored"}
        all_jobs = {k.media: job for k, job in all_rows(rows, t.JOBS)}
        waiting = {k.media for k, _ in all_rows(rows, t.WAITING_MEDIA)}
        assert set(all_jobs) | waiting == stored and not set(all_jobs) & waiting
        due = {(k.partition, k.due_ms, k.media) for k, _ in all_rows(rows, t.JOBS_DUE)}
        assert due == {(partition_of(i), job.due_ms, i) for i, job in all_jobs.items()}
        failed = {media_id for (_, media_id), m in found.items() if m.state == "failed"}
        letters = {k.media for k, _ in all_rows(rows, t.FAILED_JOBS)}
        assert letters <= failed | {k.media for k, _ in all_rows(rows, t.FAILED_ENCODINGS)}
        assert letters >= {k.media for k, _ in all_rows(rows, t.FAILED_ENCODINGS)}
        awaiting = {(m.expires_ms, i) for (_, i), m in found.items() if m.state == "awaiting"}
        assert {(k.expires_ms, k.media) for k, _ in all_rows(rows, t.UPLOAD_EXPIRIES)} == awaiting
        used = Counter()
        for (owner, media_id), medium in found.items():
            used[owner] += medium.size if medium.original else 0
            used[owner] += sum(dict(medium.more.caption_sizes).values()) if medium.more else 0
            self._check_shown(owner, media_id, medium)
        for key, counts in all_rows(rows, t.COUNTS):
            assert counts.uploads == sum(used[account] for account in with_held(rows, key.user))

    def _check_shown(self, owner, media_id, medium):
        user = tables.USERS.get(self.rows, tables.USERS.key(owner))
        shows = [self.row(post_id) for post_id in medium.posts]
        assert all(media_id in [entry.media for entry in post.media] for post in shows)
        active = user.state == "active"
        is_public = any(post.published and not audience_of(post) for post in shows)
        assert medium.shown == (active and not is_closed(user) and is_public)
        assert medium.avatar == (user.avatar is not None and user.avatar.media == media_id)
        assert medium.avatar_public == (medium.avatar and active)

    def _check_blobs(self):
        """The references must be exactly those of the media and of lists of parts, and the counts of blobs
        must match the references."""
        rows, t = self.rows, tables
        want = {}
        for key, listed in all_rows(rows, t.PART_LISTS):
            assert t.BLOBS.has(rows, t.BLOBS.key(key.partition, key.hash))
            for part in PartList.decode(listed.parts).hashes():
                want[part, listed.number] = (blobs.owner_of_parts(key.hash), False)
        for key, medium in all_rows(rows, t.MEDIA):
            for blob, public in media.blob_visibility(medium).items():
                want[blob, key.media] = (key.owner, public)
        for key, piece in all_rows(rows, t.VIDEO_PIECES):
            owner = t.ENCODINGS.get(rows, t.ENCODINGS.key(partition_of(key.media), key.media)).owner
            want |= {(blob, key.media): (owner, False) for blob in piece.blobs if blob}
        for key, archive in all_rows(rows, archives.ARCHIVES):
            if archive.plan:
                want[archive.plan, key.archive] = (key.owner, False)
        for key, _ in all_rows(rows, legal_rows.KEPT_FILES):
            want[key.hash, key.hold] = (blobs.OF_HOLDS, False)
        held = {(k.hash, k.media): r for k, r in all_rows(rows, t.BLOB_REFERENCES)}
        confirmed = {key: (r.owner, r.public) for key, r in held.items() if r.confirmed}
        assert confirmed == want
        loose = {(k.since_ms, k.hash, k.media) for k, _ in all_rows(rows, t.UNCONFIRMED_REFERENCES)}
        assert loose == {(r.since_ms, *key) for key, r in held.items() if not r.confirmed}
        waiting = Counter(k.hash for k, _ in all_rows(rows, t.RESERVATIONS))
        counts = Counter(blob for blob, _ in held)
        public = Counter(blob for (blob, _), r in held.items() if r.public)
        idle = {k.hash: k.since_ms for k, _ in all_rows(rows, t.IDLE_BLOBS)}
        for key, blob in all_rows(rows, t.BLOBS):
            numbers = (blob.references, blob.public, blob.reservations)
            assert numbers == (counts[key.hash], public[key.hash], waiting[key.hash])
            assert bool(blob.idle_since_ms) == (not blob.references and not blob.reservations)
            assert idle.get(key.hash, 0) == blob.idle_since_ms
        known = {key.hash for key, _ in all_rows(rows, t.BLOBS)}
        assert known >= set(counts) | set(waiting) | set(idle)

    def collect_all(self):
        """Sweep and collect until nothing is left to collect: unconfirmed references, then blobs, then the
        parts of large ones."""
        for _ in range(3):
            self.now += DAY_MS + 1
            for home in range(256):
                old = blobs.expired_reservations(self.rows, home, self.now)
                if old:
                    self.run_in(home, blobs.ExpireReservations(tuple(old)))
                if blobs.unconfirmed_since(self.rows, home):
                    self.run_in(home, blobs.SweepReferences())
                for blob in blobs.collectable(self.rows, home, self.now):
                    self.run_in(home, blobs.Collect(blob))
            self.settle()

    def leftovers(self):
        """Return the names of tables that have rows, except those that are kept after accounts are
        deleted."""
        return {
            table.key.__name__
            for table in EVERY_TABLE
            if table.key.__name__ not in KEPT_AFTER_DELETION and next(all_rows(self.rows, table), None)
        }
