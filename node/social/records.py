"""The records of the social data, and the tables that bind them to their keys.

Every record is frozen; a change writes a new record over the old one. Times are Unix milliseconds, ids are
64-bit integers, hashes are raw BLAKE3 digests of 32 bytes.
"""

from typing import Final

import msgspec

from node.social import keys
from node.social.published_texts import Published
from storage.records import Codec, FixedCodec, GrownCodec
from storage.rows import Present, Table


class _Record(msgspec.Struct, array_like=True, frozen=True):
    pass


class _More(msgspec.Struct, frozen=True, omit_defaults=True):
    """Fields that a record got later, stored as a map without defaults. A new field, with a default, is
    written only from the feature level on that introduced it, because older nodes drop it."""


# --- accounts ------------------------------------------------------------------------------------------
class Name(_Record, frozen=True):
    user: int  # 0 once the account is deleted
    rests_until_ms: int  # 0 while the account exists; afterwards nobody may use the name before this time


class Avatar(_Record, frozen=True):
    media: int
    webp: bytes  # hash of the thumbnail variants
    jpeg: bytes


class UserMore(_More, frozen=True):
    limited: bool = False  # by moderators: only accepted followers see its posts, and no list contains it
    invited_by: int = 0  # the user who made the invitation; 0: the operator, or no invitation
    invitation: int = 0  # with which the account was made
    accepted_terms: int = 0  # the number of the terms that the user accepted last
    downloads: str = "profile"  # what others may download (`media/rights_commands.py`)
    keeps_credits: bool = False  # the files of new photos name their creator and copyright
    quota_bytes: int = 0  # in place of the setting `media.account_bytes_max`. Only from level 9 on
    refuses_indexing: bool = False  # by search engines. Only from level 9 on
    # These three only from level 9 on, too.
    federates: bool | None = None  # None: if the account is younger than the site's federation
    actor: str = ""  # the id of an account of another server; its username is `name@host`
    standing: str = ""  # of that server: "" | "limited" | "blocked"
    # The posts and comments of such an account that visitors see: "all" | "listed" | "none". Only from
    # level 12 on; until its actor is stored again, it counts as "listed".
    on_web: str = ""
    # Visitors and other servers do not see the account: "" | "chosen" | "locked" (by an admin). Only from
    # level 12 on. "kept" (`closed_site.py`, from level 14 on) leaves the account its followers abroad.
    members_only: str = ""
    # Ids that were minted when that began (0: with the account) and ended, in turn.
    members_only_switches: tuple[int, ...] = ()
    # The identity provider has not confirmed its owner in time, who therefore has no access. Others see the
    # account as before. Only from level 12 on.
    paused: bool = False
    retired: bool = False  # by an admin: as `paused`, until an admin reinstates it. Only from level 13 on
    is_custodian: bool = False  # see `custody.py`. Only from level 13 on
    # These three only from level 13 on, too.
    refuses_embedding: bool = False  # in frames on other sites
    website: str = ""  # with its scheme, and with its host in Unicode (`websites.py`)
    featured_album: int = 0  # it counts only while the user owns it


class User(_Record, frozen=True):
    username: str  # as written at sign-up; the name's row is lower case
    display_name: str
    bio: str
    avatar: Avatar | None
    private: bool
    role: str  # "user" | "moderator" | "admin"
    state: str  # "active" | "waiting" (for approval) | "suspended" | "blocked" (its server) | "deleted"
    created_ms: int
    more: UserMore | None = None


class CountsMore(_More, frozen=True):
    imported: int = 0  # published posts that are in the grid, but not in the timeline
    tags: int = 0  # hashtags that the user follows
    # Published posts by their audience, without those for everyone (`audiences.py`).
    for_followers: int = 0
    for_close_friends: int = 0
    for_author: int = 0
    mutes: int = 0  # by this user: with 0, a feed page skips the check
    album_only: int = 0  # of `for_author`: published rows of `grids.UPLOAD_GRIDS`. Only from level 11 on
    holder: int = 0  # of a custodian (`custody.py`). Only from level 13 on


NO_COUNTS_MORE: Final = CountsMore()


class Counts(_Record, frozen=True):
    followers: int
    following: int  # granted ones
    requested: int  # follows that wait for a private author's approval
    blocks: int  # blocks by this user: with 0, a feed page skips the check
    uploads: int  # bytes of originals stored, for quotas
    more: CountsMore | None = None


class Credential(_Record, frozen=True):
    password_hash: str  # Argon2id, encoded form
    changed_ms: int


class Waiting(_Record, frozen=True):
    """Why an account waits, and what moderators need for a decision."""

    kind: str  # "applied" (moderators decide) | "imported" (its owner has not chosen a password yet)
    since_ms: int
    until_ms: int  # the account is deleted then
    answer: str = ""  # to the site's question
    email: str = ""  # to which the decision is sent
    rejected_ms: int = 0  # 0 until then
    reason: str = ""  # of the rejection; the applicant reads it
    language: str = ""  # of the mail with the decision


class KnownAddresses(_Record, frozen=True):
    digests: tuple[bytes, ...]  # keyed, of addresses from which the user signed in, newest first


class Session(_Record, frozen=True):
    refresh_hash: bytes  # of the secret in the newest refresh token, 32 bytes
    previous_hash: bytes  # of the other token that is valid for a time after `rotated_ms`, or empty
    rotated_ms: int
    opened_ms: int  # when the password was checked: admin calls need a recent session
    expires_ms: int


# --- follows and blocks --------------------------------------------------------------------------------
class Edge(_Record, frozen=True):
    """A follow, or a request for one; the version is minted by the author's partition at each change. Also a
    close friend or a muted person."""

    version: int
    since_ms: int


class FollowingEdge(_Record, frozen=True):
    version: int
    since_ms: int
    granted: bool  # False: requested


class EdgeEnd(_Record, frozen=True):
    """The other end of an edge in a list that is ordered by version."""

    user: int


class Block(_Record, frozen=True):
    by_user: bool  # the row's user blocks the other
    by_other: bool
    since_ms: int
    # Version of the user's own block, its place in the list; 0 if only the other user blocks.
    version: int = 0


# --- posts ---------------------------------------------------------------------------------------------
VARIANTS: Final = ("thumbnail", "small", "medium", "large")


class VariantPair(_Record, frozen=True):
    webp: bytes
    jpeg: bytes
    width: int
    height: int


class PostMedia(_Record, frozen=True):
    media: int
    type: str  # mime type of the original, detected from the content
    width: int
    height: int
    alt: str
    placeholder: str  # BlurHash; "" before it exists
    original: bytes  # hash; empty before the upload
    variants: tuple[VariantPair, ...]  # in the order of VARIANTS; empty before they exist


class ExactTime(_More, frozen=True):
    """The parts of a file's time of capture besides its clock. It only sorts photos: the zone would
    reveal a part of the place."""

    zone_minutes: int | None = None  # ahead of UTC
    microseconds: int = 0


class PhotoFacts(_More, frozen=True):
    """How a photo was taken, as its file or its owner says; "" and 0 if unknown. Never the place."""

    camera: Published = ""
    lens: Published = ""
    aperture: str = ""  # the f-number: "2.8"
    shutter_speed: str = ""  # seconds: "1/250", "0.4", "30"
    iso: int = 0
    taken: str = ""  # local time: "2024-05-17T18:30:05", or only the date, month or year
    focal_length: str = ""  # millimetres: "50", "4.25". This and the next from level 11 on
    film: Published = ""  # the film stock
    typed: tuple[str, ...] = ()  # those that the owner or an archive set or cleared; from level 11 on
    exact_time: ExactTime | None = None  # of `taken`, unless that was typed; from level 12 on


TEXT_FACTS: Final = ("camera", "lens", "film")
LATER_FACTS: Final = ("focal_length", "film")
KEYWORD_MAX: Final = 64  # characters
FACT_MAX: Final = 100  # characters; the longest names of cameras and lenses have about 60
FIRST_YEAR: Final = 1826  # of the oldest photograph


class PhotoDescription(_More, frozen=True):
    """What a photographer wrote into the file."""

    title: str = ""
    caption: str = ""
    keywords: tuple[str, ...] = ()
    alt: str = ""
    creator: str = ""
    copyright: str = ""


WHOLE: Final = 10_000  # the width or height of a photo, in the unit of crops
UNCROPPED: Final = (0, 0, WHOLE, WHOLE)


class PhotoEdit(_More, frozen=True):
    """How the files for others are made from the upright original, in this order."""

    turns: int = 0  # quarter turns, clockwise
    angle: int = 0  # tenths of a degree, clockwise; the picture is enlarged until it covers its frame again
    crop: tuple[int, int, int, int] = UNCROPPED  # left, top, width and height within that frame
    credits: bool = False  # the files name creator and copyright


class DerivedBlob(_Record, frozen=True):
    """A file that was made from an original after its variants: a larger size, or another format."""

    name: str  # "xlarge.webp"
    blob: bytes


class Rendition(_Record, frozen=True):
    """One size of a video: a fragmented MP4 file without sound."""

    blob: bytes
    width: int
    height: int


class Caption(_Record, frozen=True):
    language: str  # BCP 47
    label: Published
    blob: bytes  # WebVTT


class VideoRemake(_More, frozen=True):
    """What was already made again of a video. The older files are shown until everything is there."""

    settings: int = 1  # the number of the encoding settings
    duration_ms: int = 0
    has_sound: bool = False
    preview: bytes = b""
    renditions: tuple[Rendition, ...] = ()
    sound: bytes = b""
    plain: bytes = b""


class Video(_More, frozen=True):
    """What exists of a video besides its poster, which has the variants of a photo."""

    duration_ms: int = 0
    has_sound: bool = False
    preview: bytes = b""  # an animated picture
    renditions: tuple[Rendition, ...] = ()  # in the order in which they were made
    sound: bytes = b""  # a fragmented MP4 file
    plain: bytes = b""  # an ordinary MP4 file with sound; only of short videos
    progress: int | None = None  # in percent; None if nothing more will be made
    failure: str = ""  # why something is missing
    captions: tuple[Caption, ...] = ()
    settings: int = 1  # the number of the encoding settings
    # Width and height of the size of which pieces can be played while others are encoded.
    early: tuple[int, int] | None = None
    remake: VideoRemake | None = None
    # ISO 8601; it ends with Z if the camera's zone is unknown. It only sorts albums. From level 12 on.
    taken: str = ""


class ShownMore(_More, frozen=True):
    """What a post shows of a medium besides the fields of `PostMedia`."""

    derived: tuple[DerivedBlob, ...] = ()  # without "original"
    video: Video | None = None
    facts: PhotoFacts | None = None  # only those that the author chose
    focus: tuple[int, int] | None = None  # as in `MediaMore`
    edition: int = 0  # as in `MediaMore`


class StoryMore(_More, frozen=True):
    """The fields that make a post a story (`story_rows.py`)."""

    ends_ms: int = 0  # nobody sees it from then on, unless a highlight shows it
    highlights: int = 0  # how many of them show it
    is_reported: bool = False  # moderators have not dismissed a report
    is_evidence: bool = False  # it is over, and kept until `ends_ms` for moderators only


class PostMore(_More, frozen=True):
    media: tuple[ShownMore, ...] = ()  # in the order of the post's media; empty if they have nothing more
    date: str = ""  # its own date, as `post_dates` explains; "": when it was created or released
    license: str = ""  # one of `post_choices.LICENSES`; "": all rights reserved
    shows: tuple[str, ...] = ()  # names of the PhotoFacts that it shows
    offers_original: bool = False  # others may download the originals, without private data
    draft: bool = False  # only its author or its time publishes it
    publish_at_ms: int = 0  # the time of a scheduled draft
    released_ms: int = 0  # when it stopped to be a draft; 0 if it never was one
    sensitive: bool = False  # its pictures are covered until a reader uncovers them
    # The mark of what it was imported from (`imports/commands.py`). Such a post is in no feed, and its
    # `created_ms` is the time at which it was first published, elsewhere.
    imported: bytes = b""
    unpublished: bool = False  # an imported draft that was never published: it becomes a post like any other
    # Why only its author sees it: "moderation" | "review"; or "removed", and not even its author does.
    hidden: str = ""
    place: int = 0  # `Post.published` before it was hidden or trashed
    audience: str = ""  # who of those who may see the account's posts sees this one (`audiences.py`)
    story: StoryMore | None = None  # a story: in no feed, and only visible for a time
    trashed: int = 0  # its stamp (`trash_rows.py`), whether or not it is hidden. Only from level 13 on
    # The media whose keywords it publishes, each with those that passed the checks. Only from level 13 on.
    keywords: tuple[tuple[int, tuple[str, ...]], ...] = ()
    taken_from: int = 0  # of an upload in the trash: the post that its photo has left. Only from level 14 on


class Post(_Record, frozen=True, kw_only=True):
    author: int
    caption: str
    location: str
    hashtags: tuple[str, ...]
    media: tuple[PostMedia, ...]
    status: str  # "pending" | "processing" | "complete" | "failed"
    failure: str  # which medium and why; "" unless failed
    likes: int
    comments: int
    created_ms: int
    published: int  # minted id of the publication: the order of feeds; 0 before
    edited_ms: int  # 0 if never
    deleting: bool  # hidden from everybody; work deletes its likes and comments
    more: PostMore | None = None


class TimelineHead(_Record, frozen=True):
    """The newest post of an author, with fields at fixed offsets: `feeds/merge.py` compares thousands without
    decoding."""

    published: int
    post: int
    posts: int  # complete posts, up to 2^32 - 1


class TimelineEntry(_Record, frozen=True):
    post: int
    in_grid: bool = False  # only for posts published before `GridStart.first`: they have a row in the grid


class InGrid(_Record, frozen=True):
    published: bool


class GridStart(_Record, frozen=True):
    first: int  # posts with this id or a later one have rows in grids, and those published since
    has_uploads_apart: bool = False  # earlier uploads to albums have left the grids, or work moves them


class Like(_Record, frozen=True):
    version: int
    since_ms: int


class Comment(_Record, frozen=True):
    author: int
    text: str
    created_ms: int


class HeldComment(_Record, frozen=True):
    comment: Comment
    why: str  # as in `PostMore.hidden`


class PostOf(_Record, frozen=True):
    post: int


# --- media, jobs, blobs --------------------------------------------------------------------------------
class RemoteFile(_More, frozen=True):
    """A photo or video of another server. It has no blobs; `photo_sizes.stand_in` names its files."""

    url: str = ""
    poster: str = ""  # of a video, if the server names one
    is_measured: bool = False  # a node has decoded it, so its size is right and it has passed the checks
    checked: tuple[bytes, ...] = ()  # digests of the last downloads: its server may send other bytes later
    # Of a file in a comment or a message, from level 11 on:
    within: int = 0  # the post or the conversation
    is_sensitive: bool = False
    is_in_comment: bool = False


class Retracted(_More, frozen=True):
    """The choices for a medium's deleted post that apps cannot name when they post again."""

    audience: str = ""
    stays_local: bool = False
    license: str = ""
    shows: tuple[str, ...] = ()
    offers_original: bool = False
    # From level 14 on:
    comments_off: bool = False
    reposts_off: bool = False
    location: str = ""
    date: str = ""


class MediaMore(_More, frozen=True):
    facts: PhotoFacts | None = None  # only for the owner; posts embed what they show of them
    derived: tuple[DerivedBlob, ...] = ()
    settings: int = 0  # the number of the encoding settings of its variants; 0: older than such numbers
    video: Video | None = None
    # What crops must show: percent from the left and the top. None: the centre.
    focus: tuple[int, int] | None = None
    album: int = 0  # the post to which a guest added it; such a medium is in no other post
    message: int = 0  # the message or comment that contains it, so it is in no post. Only from level 7 on
    # The bytes of a video's captions, by language; they count against the quota. Only from level 9 on.
    caption_sizes: tuple[tuple[str, int], ...] = ()
    description: PhotoDescription | None = None  # only for the owner. This and the next from level 9 on
    edit: PhotoEdit | None = None
    edition: int = 0  # how often it was edited
    animated: bool = False  # a photo with several frames; `video` is its loop, if one could be made
    remote: RemoteFile | None = None
    retracted: Retracted | None = None  # it has outlasted a post or a message. Only from level 11 on
    raw_preview: tuple[int, int] | None = None  # its upright size, of a raw file. Only from level 11 on
    # These five are only for the owner, and only from level 13 on.
    name: str = ""  # of the uploaded file
    keywords: tuple[str, ...] | None = None  # as the owner has set them; None: those of `description`
    source: int = 0  # the medium whose original this one got, for a story or an entry
    copies: tuple[int, ...] = ()  # the latest media with this one as their source; some may be deleted
    caption: str = ""  # from a sidecar, in place of that of `description`
    alt_for: str | None = None  # the audience of its alt text (`alt_texts.py`). Only from level 14 on


class Media(_Record, frozen=True):
    state: str  # "awaiting" | "stored" | "ready" | "failed"
    type: str  # declared while awaiting, then detected from the content
    size: int
    alt: str
    created_ms: int
    expires_ms: int  # of the promise, while awaiting; later, of a temporary medium
    original: bytes
    width: int
    height: int
    placeholder: str
    variants: tuple[VariantPair, ...]
    posts: tuple[int, ...]  # the posts that show it
    avatar: bool  # it is its owner's avatar
    shown: bool  # its variants' references are public
    failure: str
    avatar_public: bool  # its thumbnail's references are public: it is the avatar of an active account
    more: MediaMore | None = None


class VideoStep(_Record, frozen=True):
    """A step of `Encoding`. `node/features/video/recipes.py` explains the kinds."""

    kind: str  # "streams" | "sizes" | "plain"; from feature level 6 on also "first" | "idle" | "preview"
    sizes: tuple[tuple[int, int], ...]  # width and height in pixels; of `streams`: that of the copy
    pieces: int
    work: int  # relative costs


class Encoding(_Record, frozen=True):
    """The work on a video after its post was published."""

    owner: int
    steps: tuple[VideoStep, ...]
    step: int  # the current one, from 0
    recorded: int  # its finished pieces
    failures: tuple[int, ...]  # pieces of the current step, or WHOLE_STEP: one entry for each failure
    reason: str  # of the last failure
    is_on_one_node: bool = False  # the pieces of several nodes did not fit together


class VideoPiece(_Record, frozen=True):
    blobs: tuple[bytes, ...]  # one for each size of the step; empty if the video ends before the piece


class UploadPromise(_Record, frozen=True):
    owner: int


class WaitingMedium(_Record, frozen=True):
    owner: int


class Job(_Record, frozen=True):
    attempt: int  # of the newest claim; 0 before the first; only grows, so a stale attempt stays stale
    worker: str  # "" while unclaimed
    until_ms: int  # the claim's end
    due_ms: int  # when it may be claimed: when it is due, or when the claim expires
    reason: str  # of the last failure
    owner: int
    free: int  # attempts that cost no try: released ones, and those before an admin's retry


class FailedJob(_Record, frozen=True):
    owner: int
    attempts: int
    reason: str
    failed_ms: int


class Blob(_Record, frozen=True):
    size: int
    type: str  # mime type with which it is served
    references: int
    public: int  # how many references are public
    idle_since_ms: int  # when the last reference was removed; 0 while there is one
    reservations: int


class BlobReference(_Record, frozen=True):
    owner: int  # a user; for a part of a large blob: `blobs.owner_of_parts`
    public: bool
    confirmed: bool
    since_ms: int


class Reservation(_Record, frozen=True):
    until_ms: int


class BucketObject(_Record, frozen=True):
    """One upload of a blob to a bucket. The blob's hash, `lineage` and `number` make its name unique."""

    bucket: int  # a digest of its URL
    lineage: int  # `cluster/members/lineages.py`
    number: int  # the log index of its `BeginOffload`
    is_original: bool  # under the prefix of originals; else under that of pages
    size: int  # of the blob


class BlobObject(_Record, frozen=True):
    object: BucketObject
    verified: int  # the log index of its `Offloaded`; 0: it is in doubt, so the blob needs copies on disks


class LooseObject(_Record, frozen=True):
    object: BucketObject
    mover: bytes  # the node that uploads it; empty: the object must be deleted, which is final
    since_ms: int


class ObjectTotal(_Record, frozen=True):
    objects: int = 0
    bytes: int = 0


class ListedParts(_Record, frozen=True):
    """The row makes a blob a list of parts; without it, the blob is a file."""

    number: int  # under which the parts are referenced, in place of a medium's id
    parts: bytes  # an encoded `storage.part_list.PartList`


NAMES: Final = Table(keys.NameKey, Codec(Name))
HANDLES: Final = Table(keys.HandleKey, Codec(EdgeEnd))
RESTING_NAMES: Final = Table(keys.RestingNameKey, Codec(Present))
DIRECTORY: Final = Table(keys.DirectoryKey, Codec(Present))
USERS: Final = Table(keys.UserKey, GrownCodec(User))
COUNTS: Final = Table(keys.CountsKey, GrownCodec(Counts))
CREDENTIALS: Final = Table(keys.CredentialKey, Codec(Credential))
KNOWN_ADDRESSES: Final = Table(keys.KnownAddressesKey, Codec(KnownAddresses))
WAITING: Final = Table(keys.WaitingKey, Codec(Waiting))
WAITING_UNTIL: Final = Table(keys.WaitingUntilKey, Codec(Present))
SESSIONS: Final = Table(keys.SessionKey, Codec(Session))

FOLLOWERS: Final = Table(keys.FollowerKey, Codec(Edge))
FOLLOWER_LIST: Final = Table(keys.FollowerListKey, Codec(EdgeEnd))
FOLLOW_REQUESTS: Final = Table(keys.FollowRequestKey, Codec(Edge))
FOLLOW_REQUEST_LIST: Final = Table(keys.FollowRequestListKey, Codec(EdgeEnd))
FOLLOWING: Final = Table(keys.FollowingKey, Codec(FollowingEdge))
FOLLOWING_LIST: Final = Table(keys.FollowingListKey, Codec(EdgeEnd))
FOLLOWING_PACKS: Final = Table(keys.FollowingPackKey, Codec(bytes))  # 8-byte big-endian ids
BLOCKS: Final = Table(keys.BlockKey, Codec(Block))
BLOCK_LIST: Final = Table(keys.BlockListKey, Codec(EdgeEnd))
CLOSE_FRIENDS: Final = Table(keys.CloseFriendKey, Codec(Edge))
MUTES: Final = Table(keys.MuteKey, Codec(Edge))
MUTED_BY: Final = Table(keys.MutedByKey, Codec(Present))

POSTS: Final = Table(keys.PostKey, GrownCodec(Post))
TIMELINE_HEADS: Final = Table(keys.TimelineHeadKey, FixedCodec(TimelineHead, "QQI"))
TIMELINES: Final = Table(keys.TimelineKey, GrownCodec(TimelineEntry))
GRIDS: Final = Table(keys.GridKey, Codec(InGrid))
GRID_STARTS: Final = Table(keys.GridStartKey, GrownCodec(GridStart))
DRAFTS: Final = Table(keys.DraftKey, Codec(Present))
SCHEDULED: Final = Table(keys.ScheduledKey, Codec(Present))
UNFINISHED: Final = Table(keys.UnfinishedKey, Codec(Present))
IMPORTS: Final = Table(keys.ImportKey, Codec(PostOf))
LIKES: Final = Table(keys.LikeKey, Codec(Like))
LIKE_LIST: Final = Table(keys.LikeListKey, Codec(EdgeEnd))
COMMENTS: Final = Table(keys.CommentKey, Codec(Comment))
HELD_COMMENTS: Final = Table(keys.HeldCommentKey, Codec(HeldComment))
COMMENT_POSTS: Final = Table(keys.CommentPostKey, Codec(PostOf))
LIKES_GIVEN: Final = Table(keys.LikeGivenKey, Codec(Like))
COMMENTS_MADE: Final = Table(keys.CommentMadeKey, Codec(PostOf))

MEDIA: Final = Table(keys.MediaKey, GrownCodec(Media))
UPLOAD_EXPIRIES: Final = Table(keys.UploadExpiryKey, Codec(UploadPromise))
JOBS: Final = Table(keys.JobKey, Codec(Job))
JOBS_DUE: Final = Table(keys.JobDueKey, Codec(Present))
WAITING_MEDIA: Final = Table(keys.WaitingMediaKey, Codec(WaitingMedium))
FAILED_JOBS: Final = Table(keys.FailedJobKey, Codec(FailedJob))
ENCODINGS: Final = Table(keys.EncodingKey, Codec(Encoding))
FAILED_ENCODINGS: Final = Table(keys.FailedEncodingKey, Codec(Encoding))
VIDEO_PIECES: Final = Table(keys.VideoPieceKey, Codec(VideoPiece))

BLOBS: Final = Table(keys.BlobKey, Codec(Blob))
BLOB_REFERENCES: Final = Table(keys.BlobReferenceKey, Codec(BlobReference))
RESERVATIONS: Final = Table(keys.ReservationKey, Codec(Reservation))
UNCONFIRMED_REFERENCES: Final = Table(keys.UnconfirmedReferenceKey, Codec(Present))
CDN_UNTIL: Final = Table(keys.CdnKey, Codec(int))  # until when files are noted for purges, Unix ms
PURGES: Final = Table(keys.PurgeKey, Codec(str))  # the type of the file
IDLE_BLOBS: Final = Table(keys.IdleBlobKey, Codec(Present))
OBJECTS: Final = Table(keys.ObjectKey, Codec(BlobObject))
LOOSE_OBJECTS: Final = Table(keys.LooseObjectKey, Codec(LooseObject))
OBJECT_TOTALS: Final = Table(keys.ObjectTotalKey, Codec(ObjectTotal))
PART_LISTS: Final = Table(keys.PartListKey, Codec(ListedParts))
