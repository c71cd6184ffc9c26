"""Settings: everything that an operator can change, as frozen sections.

Each component of the node receives only its section. `heliograph config show` prints the description next to
each value, so the unit is in the name or in the description. `settings_sources.py` parses and checks them.
"""

from typing import Annotated, Any, Literal

from msgspec import Meta, Struct

KIB, MIB, GIB = 2**10, 2**20, 2**30
FROM_ACME = "acme"  # in place of the file of a certificate
# The first segments of this node's own paths. `public_url` must not begin with one of them: requests would be
# ambiguous, because a proxy may or may not have removed that path.
OWN_PATHS = (
    *(".well-known", "admin", "assets", "blocks", "docs", "drafts", "favicon.ico", "healthz"),
    "manifest.webmanifest",
    *("media", "new", "notifications", "offline", "openapi.json", "p", "people", "preferences", "readyz"),
    *("join", "reels", "requests", "settings", "setup", "sign-in", "sign-out", "sign-up", "sw.js", "v1"),
)
# Paths that came later, when sites could have been below them. For such a site, a request for `/stories`
# means the site, so a proxy must not remove that path.
LATER_PATHS = (
    "albums",
    "ap",
    "api",
    "authorize_interaction",
    "community",
    "contests",
    "places",
    "events",
    "explore",
    "groups",
    "library",
    "live",
    "messages",
    "nodeinfo",
    "oauth",
    "robots.txt",
    "saved",
    "sitemap.xml",
    "stories",
    "tags",
    "trash",
)


class SettingsError(Exception):
    """A setting is invalid. The message names the setting, its source, the problem and a valid value."""


def _note(description: str, **bounds: Any) -> Meta:
    return Meta(description=description, **bounds)


Port = Annotated[int, Meta(ge=0, le=65535)]
Seconds = Annotated[float, Meta(gt=0, le=86400 * 365)]
Count = Annotated[int, Meta(ge=1)]
Bytes = Annotated[int, Meta(ge=1)]


class Http(Struct, frozen=True, forbid_unknown_fields=True):
    """The public listener."""

    host: Annotated[str, _note("address to listen on; 127.0.0.1 accepts only this machine")] = "127.0.0.1"
    port: Annotated[Port, _note("TCP port; 0 selects a free one")] = 8000
    public_url: Annotated[
        str, _note("URL at which clients reach this node, with its path; empty: the host of each request")
    ] = ""
    media_url: Annotated[
        str, _note("URL of a CDN in front of this site, for public photos and videos; empty: none")
    ] = ""
    purge_url: Annotated[
        str,
        _note(
            "the CDN's API for purges, with {url} if it takes one file; empty: a PURGE request for each file",
            pattern=r"^(https?://\S+)?$",
        ),
    ] = ""
    purge_header_file: Annotated[
        str, _note("file with a header for purges, such as `Authorization: Bearer …`")
    ] = ""
    tls_cert: Annotated[str, _note("file with the TLS certificate chain (PEM); empty: plain HTTP")] = ""
    tls_key: Annotated[str, _note("file with the private key of the certificate (PEM)")] = ""
    cors_origins: Annotated[
        tuple[str, ...], _note("origins whose scripts may call the API (CORS), or * for all; comma-separated")
    ] = ()
    trusted_proxies: Annotated[
        tuple[str, ...],
        _note(
            "addresses or networks of proxies whose X-Forwarded-For and -Proto are trusted; comma-separated"
        ),
    ] = ()
    processes: Annotated[
        int, _note("processes that serve requests, at most; 0: one per processor core", ge=0, le=256)
    ] = 0
    connections_max: Annotated[Count, _note("open connections; further ones get 503 and are closed")] = 10_000
    connections_per_address_max: Annotated[
        int, _note("open connections per address (IPv6: per /64), except trusted proxies; 0: no limit", ge=0)
    ] = 0
    event_streams_max: Annotated[
        Count, _note("clients that get live events, besides connections_max; further ones get 503")
    ] = 10_000
    header_bytes_max: Annotated[
        int, _note("bytes of a request's headers; larger ones get 431", ge=1024, le=MIB)
    ] = 32 * KIB
    json_bytes_max: Annotated[Bytes, _note("bytes of a JSON body; larger ones get 413")] = MIB
    header_s: Annotated[
        Seconds, _note("seconds until all headers of a request must have arrived, from its first byte")
    ] = 10.0
    idle_s: Annotated[Seconds, _note("seconds that a connection may be idle between requests")] = 60.0
    handshake_s: Annotated[Seconds, _note("seconds for a TLS handshake")] = 10.0
    body_stall_s: Annotated[
        Seconds, _note("seconds in which body_stall_bytes of a body must arrive; otherwise 408")
    ] = 10.0
    body_stall_bytes: Annotated[
        Bytes, _note("bytes of a body that must arrive every body_stall_s seconds")
    ] = 8 * KIB
    send_stall_s: Annotated[
        Seconds, _note("seconds in which a client must receive 64 KiB of a response, or it is disconnected")
    ] = 30.0
    ready_delay_s: Annotated[
        float,
        _note("seconds at shutdown from the first 503 of /readyz until the listener closes", ge=0, le=600),
    ] = 0.0
    graceful_s: Annotated[Seconds, _note("seconds that running requests may take to finish at shutdown")] = (
        30.0
    )

    @property
    def path(self) -> str:
        """The path of `public_url`, such as `/photos`; empty if it has none."""
        _, _, after = self.public_url.partition("://")
        _, slash, path = after.partition("/")
        return (slash + path).rstrip("/")

    @property
    def files_url(self) -> str:
        """The beginning of the URLs of public files."""
        return (self.media_url or self.public_url).rstrip("/") + "/media/"

    def within(self, path: str) -> str:
        """Return a request's path without that of `public_url`, which some proxies remove and others do
        not."""
        own = self.public_url and self.path
        return path[len(own) :] if own and path.startswith(own + "/") else path


class Acme(Struct, frozen=True, forbid_unknown_fields=True):
    """Certificates from a certificate authority (CA), by ACME. With a domain, the public listener serves
    HTTPS on port 443 of all addresses, unless `http.host` and `http.port` are set."""

    domain: Annotated[str, _note("the site's name in the DNS; empty: no automatic certificates")] = ""
    agree_terms: Annotated[bool, _note("you accept the CA's terms of service, which the node shows")] = False
    email: Annotated[str, _note("address at which the CA can reach you; empty: none")] = ""
    directory_url: Annotated[str, _note("the CA's ACME directory", pattern=r"^https://\S+$")] = (
        "https://acme-v02.api.letsencrypt.org/directory"
    )
    root_cert: Annotated[
        str, _note("file with the root certificate (PEM) of the directory's server; empty: the public ones")
    ] = ""
    http_port: Annotated[Port, _note("TCP port for the CA's challenges and for redirects to HTTPS")] = 80
    eab_key_id: Annotated[str, _note("key id for external account binding, if the CA requires it")] = ""
    eab_key_file: Annotated[str, _note("file whose first line is the HMAC key of eab_key_id")] = ""


class Admin(Struct, frozen=True, forbid_unknown_fields=True):
    """The admin listener, for metrics and the operator's commands."""

    host: Annotated[
        str, _note("address to listen on; only a token protects it otherwise, so keep it local")
    ] = "127.0.0.1"
    port: Annotated[Port, _note("TCP port; 0 selects a free one")] = 8001


class Cluster(Struct, frozen=True, forbid_unknown_fields=True):
    """The peer listener, for the other nodes of a cluster. A single node does not open it."""

    host: Annotated[str, _note("address to listen on for other nodes")] = "127.0.0.1"
    port: Annotated[Port, _note("TCP port for other nodes; 0 selects a free one at each start")] = 8002
    advertise: Annotated[
        str, _note("HOST:PORT at which other nodes reach this one; empty: cluster.host and cluster.port")
    ] = ""
    peers: Annotated[
        tuple[str, ...],
        _note("further HOST:PORT at which to look for members that cannot be reached; comma-separated"),
    ] = ()
    zone: Annotated[
        str,
        _note("name for what fails as a whole, such as a rack or a building; voters are spread over zones"),
    ] = ""
    edge: Annotated[
        bool,
        _note("join as an edge node, which serves readers but has no votes and only a cache of photos"),
    ] = False
    standby: Annotated[
        bool,
        _note("join as a standby, which has all rows and photos but no votes, and can become the site"),
    ] = False
    row_cache_bytes: Annotated[
        int, _note("bytes of memory for rows of other nodes, if the layout distributes rows", ge=0)
    ] = 128 * MIB
    weight: Annotated[
        int,
        _note("this node's share of voters and leaders, relative to the weights of others", ge=1, le=10_000),
    ] = 100

    def __post_init__(self) -> None:
        if self.edge and self.standby:
            raise SettingsError("set either cluster.edge or cluster.standby; a standby serves readers too")


class Kafka(Struct, frozen=True, forbid_unknown_fields=True):
    """The listener for clients of Apache Kafka, which read and write topics."""

    enabled: Annotated[bool, _note("accept clients that speak Kafka's protocol")] = False
    host: Annotated[str, _note("address to listen on; 127.0.0.1 accepts only this machine")] = "127.0.0.1"
    port: Annotated[Port, _note("TCP port; 0 selects a free one")] = 9092
    advertise: Annotated[
        str, _note("HOST:PORT at which clients reach this node; empty: kafka.host and kafka.port")
    ] = ""
    tls_cert: Annotated[
        str,
        _note("file with the TLS certificate chain (PEM), or acme for that of acme.domain; empty: no TLS"),
    ] = ""
    tls_key: Annotated[str, _note("file with the private key of the certificate (PEM)")] = ""
    connections_max: Annotated[
        Count, _note("open connections, half of them from one address; further ones are closed")
    ] = 1000


class Storage(Struct, frozen=True, forbid_unknown_fields=True):
    """The data directory."""

    data: Annotated[
        str, _note("the data directory, unless --data or HELIOGRAPH_DATA names one; setup keeps it here")
    ] = ""
    shards: Annotated[
        int, _note("LMDB environments, a power of two; fixed when the data directory is created", ge=1, le=64)
    ] = 2
    map_bytes: Annotated[
        int, _note("bytes that a shard may grow to; this reserves address space, not disk space", ge=16 * MIB)
    ] = 64 * GIB
    quota_bytes: Annotated[
        int, _note("bytes of data at which writes get 507; 0: no quota, only the reserve applies", ge=0)
    ] = 0
    reserve_bytes: Annotated[
        int, _note("bytes to leave free on the disk, so that deletes work when it is full", ge=0)
    ] = 512 * MIB
    segment_bytes: Annotated[
        int, _note("bytes of a journal segment; a larger batch of writes gets a larger one", ge=MIB)
    ] = 64 * MIB
    commit_delay_ms: Annotated[
        int,
        _note("milliseconds that a transaction may stay open under load before it commits", ge=0, le=1000),
    ] = 50
    commit_rows: Annotated[Count, _note("rows after which a transaction commits at once")] = 20_000
    cache_bytes: Annotated[
        int,
        _note(
            "bytes cached from other nodes or a bucket; 0: a tenth of the disk, half on an edge node", ge=0
        ),
    ] = 0
    bucket_url: Annotated[
        str, _note("S3 bucket for photos, as https://BUCKET.HOST or https://HOST/BUCKET; empty: only disks")
    ] = ""
    bucket_region: Annotated[str, _note("the bucket's region; R2 has `auto`")] = "us-east-1"
    bucket_key_file: Annotated[
        str, _note("file with the id of the bucket's key and its secret, one per line")
    ] = ""
    bucket_after_days: Annotated[
        float, _note("days after which photos move to the bucket; 0: at once", ge=0, le=36500)
    ] = 30.0
    old_bucket_url: Annotated[
        str, _note("a bucket to empty: its photos move to storage.bucket_url, or without that to the disks")
    ] = ""
    old_bucket_region: Annotated[str, _note("the old bucket's region; empty: storage.bucket_region")] = ""
    old_bucket_key_file: Annotated[
        str, _note("file with the old bucket's key; empty: storage.bucket_key_file")
    ] = ""


class Media(Struct, frozen=True, forbid_unknown_fields=True):
    """Photos: limits on their size and on the cost of decoding them."""

    photo_bytes_max: Annotated[
        Bytes, _note("bytes of an uploaded photo; photos above 512 MiB are never decoded")
    ] = 256 * MIB
    video_bytes_max: Annotated[Bytes, _note("bytes of an uploaded video; at most 8 GiB can be stored")] = (
        4 * GIB
    )
    account_bytes_max: Annotated[
        int, _note("bytes of the photos, videos and unfinished uploads of an account; 0: no limit", ge=0)
    ] = 0
    unfinished_uploads_max: Annotated[
        Count, _note("unfinished resumable uploads of an account; they expire after a day")
    ] = 100
    workers: Annotated[
        int, _note("worker processes that decode photos; 0: all cores but one, at least 1", ge=0, le=256)
    ] = 0
    job_memory_bytes: Annotated[
        int, _note("bytes of address space of a worker for new photos", ge=256 * MIB)
    ] = 5 * GIB // 2
    job_cpu_s: Annotated[Seconds, _note("seconds of CPU time for a new photo")] = 20.0
    job_still_s: Annotated[Seconds, _note("seconds without any CPU time after which a worker is killed")] = (
        60.0
    )
    job_attempts_max: Annotated[
        int, _note("attempts at a job before it becomes a dead letter", ge=1, le=20)
    ] = 3
    job_backoff_s: Annotated[
        Seconds, _note("seconds before the second attempt at a job; doubles with each further one")
    ] = 10.0
    upload_expiry_s: Annotated[Seconds, _note("seconds that an upload URL is valid")] = 900.0
    photo_wait_s: Annotated[Seconds, _note("seconds that POST /v1/photos waits for the variants")] = 1.5


class Feed(Struct, frozen=True, forbid_unknown_fields=True):
    """The feed cache."""

    cache_bytes: Annotated[int, _note("bytes of memory for merged feeds; 0 disables the cache", ge=0)] = (
        64 * MIB
    )
    rows_bytes: Annotated[
        int,
        _note(
            "bytes in each process for rows that are read often, and their pages; 0 disables this cache", ge=0
        ),
    ] = 48 * MIB
    pull_above: Annotated[Count, _note("has no effect, and is accepted so that old settings still work")] = (
        1000
    )


class Accounts(Struct, frozen=True, forbid_unknown_fields=True):
    """Sign-up, sessions and passwords."""

    admin_first: Annotated[
        bool, _note("nobody signs up without an invitation until the site has an admin; setup turns it on")
    ] = False
    access_token_s: Annotated[Seconds, _note("seconds that an access token is valid")] = 900.0
    refresh_token_s: Annotated[Seconds, _note("seconds that an unused refresh token is valid")] = 30 * 86400.0
    refresh_reuse_s: Annotated[
        Seconds, _note("seconds in which a used refresh token works a second time")
    ] = 30.0
    admin_session_s: Annotated[
        Seconds,
        _note("seconds after a sign-in during which /v1/admin and changes to credentials are allowed"),
    ] = 3600.0
    argon2_memory_kib: Annotated[
        int, _note("KiB of memory for hashing a password (RFC 9106); existing hashes keep their value", ge=64)
    ] = 65_536
    argon2_passes: Annotated[int, _note("passes over the memory of a password hash", ge=1, le=100)] = 3
    argon2_lanes: Annotated[
        int, _note("lanes of a password hash, which could be computed in parallel", ge=1, le=8)
    ] = 4
    argon2_parallel_max: Annotated[
        Count, _note("password hashes computed at once; each takes argon2_memory_kib")
    ] = 2
    argon2_queue_max: Annotated[Count, _note("sign-ins that may wait for a hash; further ones get 503")] = 64
    token_cache_entries: Annotated[
        Count, _note("verified access tokens kept in memory, to save signature checks")
    ] = 50_000


class Oidc(Struct, frozen=True, forbid_unknown_fields=True):
    """Sign-in through an identity provider (OpenID Connect). All nodes need the same values."""

    issuer: Annotated[
        str, _note("the provider's issuer URL; empty: no provider", pattern=r"^(https?://[^\s@?#]+)?$")
    ] = ""
    client_id: Annotated[str, _note("this site's client id at the provider")] = ""
    client_secret_file: Annotated[
        str, _note("file whose first line is the client's secret; empty: a public client")
    ] = ""
    label: Annotated[
        str, _note("the provider's name in the button `Sign in with …`; empty: its host", max_length=60)
    ] = ""
    scopes: Annotated[tuple[str, ...], _note("scopes to request besides openid; comma-separated")] = (
        "profile",
        "email",
    )
    root_cert: Annotated[
        str, _note("file with the root certificate (PEM) of the provider; empty: the public ones")
    ] = ""
    allowed_hosts: Annotated[
        tuple[Annotated[str, Meta(pattern=r"^[^\s/@]+$")], ...],
        _note("HOST or HOST:PORT of the provider in your own network, besides the issuer's; comma-separated"),
    ] = ()
    google_domains: Annotated[
        tuple[str, ...], _note("Google Workspace domains whose people are admitted; comma-separated")
    ] = ()
    groups_claim: Annotated[
        str, _note("the claim with a person's groups, such as roles or realm_access.roles")
    ] = "groups"
    allowed_groups: Annotated[
        tuple[str, ...], _note("the provider's groups that are admitted, comma-separated; empty: everybody")
    ] = ()
    moderator_groups: Annotated[
        tuple[str, ...], _note("the provider's groups whose people moderate; comma-separated")
    ] = ()
    admin_groups: Annotated[
        tuple[str, ...], _note("the provider's groups whose people are admins; comma-separated")
    ] = ()
    member_groups: Annotated[
        tuple[str, ...],
        _note("managed groups that the provider fills, as THEIRS=OURS, NAME or PREFIX*; comma-separated"),
    ] = ()
    access_days: Annotated[
        float, _note("days after the last sign-in at the provider until an account is paused", gt=0, le=3650)
    ] = 30.0
    provider_only: Annotated[
        bool, _note("passwords and passkeys lead only to linking, except for admins who were made here")
    ] = False

    def __post_init__(self) -> None:
        if self.issuer and not self.client_id:
            raise SettingsError("oidc.issuer needs oidc.client_id: register this site at the provider")
        if self.provider_only and not self.issuer:
            raise SettingsError("oidc.provider_only needs oidc.issuer")

    @property
    def name(self) -> str:
        """The name of the provider on pages; empty without one."""
        return self.issuer and (self.label or self.issuer.split("/")[2])


class Mail(Struct, frozen=True, forbid_unknown_fields=True):
    """The mail server (SMTP) that delivers the site's mails. The password is in a file, or in the environment
    variable HELIOGRAPH_MAIL_PASSWORD."""

    host: Annotated[str, _note("name or address of the mail server; empty: the site sends no mails")] = ""
    port: Annotated[int, _note("TCP port of the mail server", ge=1, le=65535)] = 587
    security: Annotated[
        Literal["starttls", "tls", "none"],
        _note("starttls (usual on port 587), tls (port 465), or none for a server in your own network"),
    ] = "starttls"
    user: Annotated[str, _note("user name at the mail server; empty: no sign-in")] = ""
    password_file: Annotated[str, _note("file whose first line is the password of mail.user")] = ""
    oauth_file: Annotated[
        str, _note("file with OAuth 2 credentials for mail.user (XOAUTH2), in place of a password")
    ] = ""
    sender: Annotated[str, _note("address from which the mails come; bounces are sent to it")] = ""


class Backup(Struct, frozen=True, forbid_unknown_fields=True):
    """Automatic backups. In a cluster, one of the nodes that have a destination makes them."""

    destination: Annotated[
        str,
        _note(
            "folder for the backups, as an absolute path, or a bucket's URL; empty: no automatic backups",
            pattern="^(/|https?://|$)",
        ),
    ] = ""
    passphrase_file: Annotated[str, _note("file whose first line is the passphrase of the backups")] = ""
    every_hours: Annotated[float, _note("hours from one backup to the next", gt=0, le=24 * 366)] = 24.0
    at: Annotated[
        str,
        _note(
            "time of day in UTC, such as 03:30, from which every_hours counts; empty: from the last backup",
            pattern="^(([01]?[0-9]|2[0-3]):[0-5][0-9])?$",
        ),
    ] = ""
    keep: Annotated[Count, _note("complete automatic backups to keep; older automatic ones are deleted")] = 7
    verify_parts: Annotated[
        int,
        _note(
            "each backup verifies its new photos, and one in so many of the others, in turn", ge=1, le=1000
        ),
    ] = 30
    trial_restore_days: Annotated[
        float, _note("days after which the next backup is restored as a trial; 0: never", ge=0, le=366)
    ] = 7.0
    trial_folder: Annotated[
        str, _note("folder on a local disk for trial restores; empty: the data directory", pattern="^(/|$)")
    ] = ""
    bucket_key_file: Annotated[
        str,
        _note("file with the id and the secret of the bucket's key; empty: that of `storage`, for its host"),
    ] = ""
    bucket_region: Annotated[
        str, _note("the bucket's region; empty: that of `storage` for its host, or else us-east-1")
    ] = ""

    def __post_init__(self) -> None:
        if self.destination.startswith("http") and set(self.destination) & set("@?#"):
            raise SettingsError(
                "backup.destination must be a URL without a key or a query; use backup.bucket_key_file"
            )
        if self.destination and not self.passphrase_file:
            raise SettingsError(
                "backup.destination needs backup.passphrase_file: a file whose first line is the passphrase"
            )


class Limits(Struct, frozen=True, forbid_unknown_fields=True):
    """Rate limits: requests in a window of seconds, per user, or for visitors per address (IPv6: /64)."""

    sign_up_count: Annotated[
        Count,
        _note("accounts created per address in sign_up_window_s; a school or club may share an address"),
    ] = 60
    sign_up_window_s: Annotated[Seconds, _note("seconds in the window of sign_up_count")] = 3600.0
    sign_in_count: Annotated[
        Count, _note("sign-ins per name and address in sign_in_window_s; ten times as many for either")
    ] = 10
    sign_in_window_s: Annotated[Seconds, _note("seconds in the window of sign_in_count")] = 60.0
    writes_count: Annotated[Count, _note("writes in writes_window_s")] = 300
    writes_window_s: Annotated[Seconds, _note("seconds in the window of writes_count")] = 300.0
    uploads_count: Annotated[Count, _note("uploads in uploads_window_s, without those to albums")] = 100
    uploads_window_s: Annotated[Seconds, _note("seconds in the window of uploads_count")] = 3600.0
    album_uploads_count: Annotated[
        Count, _note("files for albums in album_uploads_window_s; a tenth of them may fail to be processed")
    ] = 10_000
    album_uploads_window_s: Annotated[Seconds, _note("seconds in the window of album_uploads_count")] = (
        86400.0
    )
    imports_count: Annotated[Count, _note("requests with imported files or posts in imports_window_s")] = (
        50_000
    )
    imports_window_s: Annotated[Seconds, _note("seconds in the window of imports_count")] = 86400.0
    reads_count: Annotated[Count, _note("reads in reads_window_s")] = 3000
    reads_window_s: Annotated[Seconds, _note("seconds in the window of reads_count")] = 300.0
    topic_writes_count: Annotated[
        Count, _note("requests that write records to topics, in topic_writes_window_s")
    ] = 6000
    topic_writes_window_s: Annotated[Seconds, _note("seconds in the window of topic_writes_count")] = 60.0
    topic_reads_count: Annotated[
        Count, _note("requests that read records of topics, in topic_reads_window_s")
    ] = 6000
    topic_reads_window_s: Annotated[Seconds, _note("seconds in the window of topic_reads_count")] = 60.0
    picture_searches_count: Annotated[
        Count, _note("picture searches in picture_searches_window_s, and as many lists of similar photos")
    ] = 300
    picture_searches_window_s: Annotated[
        Seconds, _note("seconds in the window of picture_searches_count")
    ] = 300.0
    entries_max: Annotated[
        Count, _note("users and addresses kept in memory; the least recently seen are dropped")
    ] = 100_000


class Moderation(Struct, frozen=True, forbid_unknown_fields=True):
    """Decisions of moderators, floods of sign-ups, limits for new accounts, and the classifier."""

    appeal_days: Annotated[
        float,
        _note("days in which a decision can be appealed; removed posts are deleted afterwards", ge=0, le=365),
    ] = 30.0
    flood_accounts: Annotated[
        int,
        _note(
            "sign-ups without an invitation in flood_window_s above which all are limited; 0: no limit",
            ge=0, le=300,
        ),
    ] = 250  # fmt: skip
    flood_window_s: Annotated[Seconds, _note("seconds in the window of flood_accounts")] = 600.0
    new_account_days: Annotated[
        float,
        _note("days in which accounts made without an invitation have limits; 0: none", ge=0, le=365),
    ] = 0.0
    new_account_posts: Annotated[int, _note("posts of a new account in a day", ge=0)] = 50
    new_account_comments: Annotated[int, _note("comments of a new account in a day", ge=0)] = 50
    new_account_follows: Annotated[int, _note("accounts that a new one can follow in a day", ge=0)] = 100
    new_account_links: Annotated[int, _note("links in the texts of a new account in a day", ge=0)] = 5
    classifier_url: Annotated[
        str,
        _note("URL of your own program that looks at new photos; empty: none", pattern=r"^(https?://\S+)?$"),
    ] = ""
    classifier_timeout_s: Annotated[Seconds, _note("seconds in which that program must respond")] = 10.0
    classifier_model: Annotated[str, _note("file of a local model (ONNX) that looks at new photos")] = ""
    classifier_labels: Annotated[
        tuple[Annotated[str, Meta(pattern=r"^[^=/]+(=(0|1|[01]\.[0-9]+)(/[a-z_]+)?)?$")], ...],
        _note("the model's results in their order, as NAME or NAME=THRESHOLD/CATEGORY; comma-separated"),
    ] = ()
    classifier_size: Annotated[int, _note("pixels of the square that the model gets", ge=8, le=2048)] = 224
    classifier_values: Annotated[
        Literal["0..1", "-1..1", "0..255"], _note("range of the model's pixel values: 0..1, -1..1 or 0..255")
    ] = "0..1"

    @property
    def has_classifier(self) -> bool:
        return bool(self.classifier_url or self.classifier_model)


class Outgoing(Struct, frozen=True, forbid_unknown_fields=True):
    """Requests to servers that users name. They may only have public addresses, and must use HTTPS."""

    allowed_hosts: Annotated[
        tuple[Annotated[str, Meta(pattern=r"^[^\s/@]+$")], ...],
        _note("HOST or HOST:PORT that may be in your own network, and without HTTPS; comma-separated"),
    ] = ()
    fetch_photos: Annotated[
        bool, _note("fetch photos for people who import an archive that only links to them (Pixelfed)")
    ] = True
    webhooks_per_account: Annotated[
        int, _note("webhooks that a user may have; admins may always have 100", ge=0, le=100)
    ] = 10


class Federation(Struct, frozen=True, forbid_unknown_fields=True):
    """Limits for other servers. `heliograph site set --federation` turns federation on."""

    activities_per_s: Annotated[
        int, _note("activities per second that one server may send to a node", ge=1)
    ] = 300
    accounts_per_hour: Annotated[int, _note("new accounts of one registered domain, per node", ge=1)] = 1000
    objects_per_day: Annotated[
        int, _note("new posts, comments and messages of one registered domain, per node", ge=1)
    ] = 20_000
    media_cache_bytes: Annotated[
        int, _note("bytes of a node's disk for the photos and videos of other servers", ge=1 << 20)
    ] = 1 << 30
    keep_days: Annotated[
        float,
        _note("days after which remote posts and accounts that no member uses are deleted", gt=0, le=3650),
    ] = 30.0


class Topics(Struct, frozen=True, forbid_unknown_fields=True):
    """Topics, the event log for programs."""

    creators: Annotated[
        Literal["everyone", "moderators", "admins"],
        _note("who may create topics: everyone, moderators or admins"),
    ] = "everyone"
    topics_per_account_max: Annotated[int, _note("topics of an account", ge=0)] = 20
    topic_bytes_max: Annotated[
        int, _note("bytes of records that all topics of an account may keep together", ge=MIB)
    ] = 4 * GIB


class PictureSearch(Struct, frozen=True, forbid_unknown_fields=True):
    """Thresholds of the picture search. A score is the cosine of two vectors."""

    score_min: Annotated[float, _note("least score of a photo for the words of a search", ge=-1, le=1)] = 0.09
    gap_max: Annotated[float, _note("how far a score may be below the best visible one", ge=0, le=2)] = 0.03
    loose_score_min: Annotated[float, _note("least score of looser matches, with any gap", ge=-1, le=1)] = (
        0.07
    )
    similar_score_min: Annotated[float, _note("least score of a similar photo", ge=-1, le=1)] = 0.7


class Web(Struct, frozen=True, forbid_unknown_fields=True):
    """The web app."""

    languages_folder: Annotated[
        str, _note("folder with further languages or changed texts, such as fr.json; read at the start")
    ] = ""


class Logs(Struct, frozen=True, forbid_unknown_fields=True):
    """Logs, which are written to stderr."""

    format: Annotated[Literal["json", "console"], _note("json for programs, console for people")] = "json"
    level: Annotated[Literal["debug", "info", "warning", "error"], _note("lowest level that is written")] = (
        "info"
    )


class Settings(Struct, frozen=True):
    """All sections."""

    http: Http = Http()
    acme: Acme = Acme()
    admin: Admin = Admin()
    cluster: Cluster = Cluster()
    kafka: Kafka = Kafka()
    storage: Storage = Storage()
    media: Media = Media()
    feed: Feed = Feed()
    accounts: Accounts = Accounts()
    oidc: Oidc = Oidc()
    mail: Mail = Mail()
    backup: Backup = Backup()
    limits: Limits = Limits()
    moderation: Moderation = Moderation()
    outgoing: Outgoing = Outgoing()
    federation: Federation = Federation()
    topics: Topics = Topics()
    picture_search: PictureSearch = PictureSearch()
    web: Web = Web()
    logs: Logs = Logs()
    sources: dict[str, str] = {}  # key such as `http.port` → source of its value; defaults are absent
