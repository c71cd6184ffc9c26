"""The site's settings: its name, its texts, who may sign up, and how it looks.

Short settings are cluster settings, stored by the meta group. The texts and the logo are rows of
SITE_PARTITION (`node.social.site_texts`, `site_logo`); a cluster setting names their newest version, so that
all caches notice a change.
"""

import re
from functools import partial
from typing import Final, Literal

import msgspec

from cluster.clock import now_ms
from cluster.members import meta
from cluster.members.meta_rows import SETTINGS, SettingKey, usable_level
from cluster.partition.commands import Refused
from cluster.partition.keys import META_PARTITION
from node.runtime.database import Database, Reads
from node.social import audit, site_texts, validation
from node.social.audit import Periods
from node.social.closed_site import KeepForMembers, KeepSeasonsForMembers
from node.social.feature_levels import Level
from node.social.keys import SITE_PARTITION
from node.social.records import NAMES
from node.social.validation import INVITATIONS_EACH_MAX
from storage.ids import IdError, parse_id
from storage.rows import Reader

NAME_MAX: Final = 60  # characters
RULES_MAX: Final = 4000  # characters of rules that are sent with the other settings
QUESTION_MAX: Final = 500
WELCOME_MAX: Final = 2000
SHOWN_MAX: Final = 12  # posts on the front page
DAY_MS: Final = 24 * 3600 * 1000
ADDRESSES_DAYS: Final = audit.ADDRESSES_KEPT_MS // DAY_MS  # unless an admin has changed it
KEPT_DAYS_MAX: Final = 3650
TRASH_DAYS: Final = 30  # unless an admin has changed it
TRASH_DAYS_MAX: Final = 365

SignUpMode = Literal["open", "invitation", "approval", "closed"]
OPEN: Final = "open"
INVITATION: Final = "invitation"
APPROVAL: Final = "approval"
CLOSED: Final = "closed"
MODES: Final[tuple[SignUpMode, ...]] = (OPEN, INVITATION, APPROVAL, CLOSED)

Colours = Literal["sun", "sea", "wood"]
COLOURS: Final[tuple[Colours, ...]] = ("sun", "sea", "wood")  # `style.css` has a palette for each
ACCENT: Final = re.compile("#[0-9a-fA-F]{6}")

FrontPage = Literal["newest", "chosen"]
NEWEST: Final = "newest"
CHOSEN: Final = "chosen"
FRONT_PAGES: Final = (NEWEST, CHOSEN)

Readers = Literal["everyone", "members"]
EVERYONE: Final = "everyone"
MEMBERS: Final = "members"
READERS: Final[tuple[Readers, ...]] = (EVERYONE, MEMBERS)

SearchEngines = Literal["allowed", "refused"]
ALLOWED: Final = "allowed"
REFUSED: Final = "refused"
SEARCH_ENGINES: Final[tuple[SearchEngines, ...]] = (ALLOWED, REFUSED)

Embedding = Literal["allowed", "refused"]
EMBEDDING: Final[tuple[Embedding, ...]] = (ALLOWED, REFUSED)

NewAccounts = Literal["public", "members-only"]
PUBLIC: Final = "public"
MEMBERS_ONLY: Final = "members-only"
NEW_ACCOUNTS: Final[tuple[NewAccounts, ...]] = (PUBLIC, MEMBERS_ONLY)

FederationMode = Literal["off", "allow-list", "open"]
OFF: Final = "off"
ALLOW_LIST: Final = "allow-list"
FEDERATION_MODES: Final[tuple[FederationMode, ...]] = (OFF, ALLOW_LIST, OPEN)

_NAME: Final = "site.name"
_RULES: Final = "site.rules"  # from versions that had no other texts
_SIGN_UP: Final = "site.sign_up"
_READERS: Final = "site.readers"
_CLOSED: Final = "site.closed_ms"  # when `readers` last became MEMBERS. Only from level 14 on
_SEARCH_ENGINES: Final = "site.search_engines"
_EMBEDDING: Final = "site.embedding"
_NEW_ACCOUNTS: Final = "site.new_accounts"
_FEDERATION: Final = "site.federation"
_FEDERATION_URL: Final = "site.federation_url"
_FEDERATION_SINCE: Final = "site.federation_since_ms"
_FEDERATION_ON: Final = "site.federation_on_ms"
_QUESTION: Final = "site.question"
_INVITATIONS_EACH: Final = "site.invitations_each"
_COLOURS: Final = "site.colours"
_WELCOME: Final = "site.welcome"
_FRONT_PAGE: Final = "site.front_page"
_POSTS: Final = "site.posts"  # ids, separated by spaces
_ADDRESSES_DAYS: Final = "site.addresses_days"
_LOG_DAYS: Final = "site.log_days"
_DECISIONS_DAYS: Final = "site.decisions_days"
_TRASH_DAYS: Final = "site.trash_days"
_TEXTS: Final = "site.texts"  # the number of the newest text
_LOGO: Final = "site.logo"  # its version in hexadecimal
_DARK_LOGO: Final = "site.dark_logo"
_LOGO_ONLY: Final = "site.logo_only"
_ACCENT: Final = "site.accent"
_NOT_CHOSEN: Final = {"federation_url", "federation_since_ms", "federation_on_ms"}  # they follow the mode


class SiteView(msgspec.Struct, frozen=True):
    """The `site` of the API."""

    name: str  # empty if the admins have not set one
    rules: str
    sign_up: SignUpMode
    question: str = ""  # for everybody who signs up, if moderators approve new accounts
    texts: tuple[str, ...] = ()  # names of the texts that the site has
    minimum_age: int = 0  # years; 0: none
    texts_version: int = 0  # what a user accepts now
    accepted_version_min: int = 0  # users who accepted an older version cannot post; 0: nothing to accept
    invitations_each: int = 0  # people whom each member may invite
    colours: Colours = "sun"
    logo: str = ""  # the version in its address
    welcome: str = ""
    front_page: FrontPage = NEWEST
    posts: tuple[str, ...] = ()  # on the front page, if they are chosen
    readers: Readers = EVERYONE  # who can see public accounts and posts
    addresses_days: int = ADDRESSES_DAYS  # how long the log contains client addresses
    log_days: int = 0  # how long its entries are kept; 0: until 10,000 newer ones replace them
    decisions_days: int = 0  # how long decisions of moderators are kept; 0: the same
    search_engines: SearchEngines = ALLOWED
    federation: FederationMode = OFF
    federation_url: str = ""  # the public URL at the time when it was turned on; all ids begin with it
    federation_since_ms: int = 0  # that time; older accounts must opt in
    dark_logo: str = ""  # replaces `logo` in the dark theme
    logo_only: bool = False  # whether the header shows a logo without the name
    accent: str = ""  # `#rrggbb` as it was chosen, which pages adjust to each theme; replaces `colours`
    new_accounts: NewAccounts = PUBLIC  # how accounts begin; their owners can change it
    trash_days: int = TRASH_DAYS  # how long the trash keeps posts and albums; 0: there is no trash
    embedding: Embedding = ALLOWED  # on other sites; refused until all nodes let authors forbid it
    # These two are settings of the node, which only the API fills in.
    provider: str = ""  # the name of the identity provider; empty without one
    provider_only: bool = False  # whether members must sign in there

    @property
    def is_indexed(self) -> bool:
        """Whether search engines may list anything of this site."""
        return self.search_engines == ALLOWED and self.readers == EVERYONE

    @property
    def is_embeddable(self) -> bool:
        """Whether other sites may show anything of this site in frames."""
        return self.embedding == ALLOWED and self.readers == EVERYONE


class SiteChanges(msgspec.Struct, frozen=True):
    """None leaves a setting as it is, and an empty text deletes it."""

    name: str | None = None
    rules: str | None = None
    sign_up: str | None = None
    question: str | None = None
    invitations_each: int | None = None
    colours: str | None = None
    welcome: str | None = None
    front_page: str | None = None
    posts: tuple[str, ...] | None = None
    logo: str | None = None
    dark_logo: str | None = None
    logo_only: bool | None = None
    accent: str | None = None
    readers: str | None = None
    addresses_days: int | None = None
    log_days: int | None = None
    decisions_days: int | None = None
    search_engines: str | None = None
    new_accounts: str | None = None
    federation: str | None = None
    federation_url: str | None = None  # the action sets these three
    federation_since_ms: int | None = None
    federation_on_ms: int | None = None
    trash_days: int | None = None
    embedding: str | None = None


def view_of(rows: Reader) -> tuple[SiteView, bool]:
    """Return the settings, and whether this node has all texts that they name."""
    setting = partial(_setting, rows)
    sign_up, newest = setting(_SIGN_UP), int(setting(_TEXTS) or 0)
    in_force = site_texts.in_force(rows, SITE_PARTITION)
    texts = {name: row.text for name, (_, row) in in_force.texts.items()}
    # A value that a later version has set is unknown here. Sign-up is then closed, which is safe.
    mode: SignUpMode = next((known for known in MODES if known == (sign_up or OPEN)), CLOSED)
    has_frames = usable_level(rows) >= Level.VERSION_1_3 and setting(_EMBEDDING) in ("", ALLOWED)
    view = SiteView(
        name=setting(_NAME),
        rules=texts.get(site_texts.RULES, setting(_RULES)),
        sign_up=mode,
        question=setting(_QUESTION),
        texts=tuple(name for name in site_texts.PAGES if texts.get(name)),
        minimum_age=int(texts.get(site_texts.MINIMUM_AGE) or 0),
        texts_version=in_force.newest,
        accepted_version_min=in_force.important,
        invitations_each=int(setting(_INVITATIONS_EACH) or 0),
        colours=next((colours for colours in COLOURS if colours == setting(_COLOURS)), COLOURS[0]),
        logo=setting(_LOGO),
        dark_logo=setting(_DARK_LOGO),
        logo_only=bool(setting(_LOGO_ONLY)),
        accent=setting(_ACCENT),
        welcome=setting(_WELCOME),
        front_page=CHOSEN if setting(_FRONT_PAGE) == CHOSEN else NEWEST,
        posts=tuple(setting(_POSTS).split()),
        # An unknown value of a later version can only mean fewer readers.
        readers=EVERYONE if setting(_READERS) in ("", EVERYONE) else MEMBERS,
        addresses_days=int(setting(_ADDRESSES_DAYS) or ADDRESSES_DAYS),
        log_days=int(setting(_LOG_DAYS) or 0),
        decisions_days=int(setting(_DECISIONS_DAYS) or 0),
        trash_days=int(setting(_TRASH_DAYS) or TRASH_DAYS),
        search_engines=ALLOWED if setting(_SEARCH_ENGINES) in ("", ALLOWED) else REFUSED,
        embedding=ALLOWED if has_frames else REFUSED,
        new_accounts=PUBLIC if setting(_NEW_ACCOUNTS) in ("", PUBLIC) else MEMBERS_ONLY,
        federation=next((mode for mode in FEDERATION_MODES if mode == setting(_FEDERATION)), OFF),
        federation_url=setting(_FEDERATION_URL),
        federation_since_ms=int(setting(_FEDERATION_SINCE) or 0),
    )
    return view, in_force.newest >= newest


def retention(rows: Reader) -> Periods:
    """Return how long addresses, log entries and decisions are kept."""
    addresses = int(_setting(rows, _ADDRESSES_DAYS) or ADDRESSES_DAYS)
    log, decisions = (int(_setting(rows, name) or 0) for name in (_LOG_DAYS, _DECISIONS_DAYS))
    return Periods(addresses * DAY_MS, log * DAY_MS, decisions * DAY_MS)


def federation_on_ms(rows: Reader) -> int:
    """Return when federation was last turned on. Nothing that happened before is sent."""
    return int(_setting(rows, _FEDERATION_ON) or 0)


def welcome_changed_ms(rows: Reader) -> int:
    """Return when the text of the front page was written."""
    row = SETTINGS.get(rows, SettingKey(META_PARTITION, _WELCOME))
    return row.at_ms if row else 0


def _setting(rows: Reader, name: str) -> str:
    """Return the value of a cluster setting; empty if it is not set."""
    row = SETTINGS.get(rows, SettingKey(META_PARTITION, name))
    return row.value if row else ""


class SiteReader:
    """Reads the site's settings."""

    def __init__(self, database: Reads, partitions: int) -> None:
        self._reads = database
        self._partitions = partitions
        self._view: tuple[int, SiteView] | None = None  # with the version to which it belongs

    def view(self) -> SiteView:
        """Return the settings, cached because every page needs them."""
        version = self._reads.version(META_PARTITION)
        if self._view is not None and self._view[0] == version:
            return self._view[1]
        with self._reads.read() as rows:
            view, is_complete = view_of(rows)
        if is_complete:
            self._view = version, view
        return view

    def has_accounts(self) -> bool:
        with self._reads.read() as rows:
            return any(
                next(NAMES.scan(rows, partition), None) is not None for partition in range(self._partitions)
            )


class Site(SiteReader):
    """Also changes the site's settings, on any node. Writes raise the router's errors."""

    def __init__(self, database: Database, partitions: int) -> None:
        super().__init__(database, partitions)
        self._database = database

    async def current_view(self) -> SiteView:
        """Return the settings after waiting for changes made on other nodes, for decisions that depend on
        them."""
        await self._database.require_current(META_PARTITION, SITE_PARTITION)
        return self.view()

    async def change(self, changes: SiteChanges, by: int = 0) -> tuple[str, ...]:
        """Return the names of the settings that had another value. Raises Refused `invalid_field` or
        `conflict`, and then changes nothing."""
        await self._database.require_current(META_PARTITION, SITE_PARTITION)
        if changes.dark_logo or changes.logo_only or changes.accent or changes.new_accounts == MEMBERS_ONLY:
            self._database.require_level(Level.VERSION_1_2)
        if changes.embedding is not None:
            self._database.require_level(Level.VERSION_1_3)
        settings = self._changed(checked_settings(changes))
        rules = None if changes.rules is None else check_site_rules(changes.rules)
        opens = _READERS in settings and changes.readers == EVERYONE
        if opens:
            self._database.require_level(Level.VERSION_1_4)
            await self._keep_for_members()
        elif _READERS in settings and self._database.level >= Level.VERSION_1_4:
            settings = {_CLOSED: str(now_ms())} | settings
        changed = {name.removeprefix("site.") for name in settings} - _NOT_CHOSEN
        if rules is not None and rules != self.view().rules:
            changed.add("rules")
            await self.publish_text(by, site_texts.RULES, rules, important=False)
        await self._store(settings)
        if opens:
            await self._keep_for_members()  # for those who first wrote during the first pass
        return tuple(name for name in SiteChanges.__struct_fields__ if name in changed)

    async def _keep_for_members(self) -> None:
        """Hide the accounts and seasons that have something for "All members" from visitors."""
        with self._database.read() as rows:
            closed_ms = int(_setting(rows, _CLOSED) or 0)
        for partition in range(self._partitions):
            for command in (KeepForMembers(closed_ms), KeepSeasonsForMembers()):
                step = command
                while last := (await self._database.do(partition, step, int, grows=False)).result:
                    step = msgspec.structs.replace(command, after=last)
        await self._database.require_visible(*range(self._partitions))

    def _changed(self, settings: dict[str, str]) -> dict[str, str]:
        """Return the settings without those that already have their value: forms send all of them."""
        with self._database.read() as rows:
            return {name: value for name, value in settings.items() if value != _setting(rows, name)}

    async def _store(self, settings: dict[str, str]) -> None:
        for setting, value in settings.items():
            command = meta.encode(meta.SetSetting(setting, value))
            await self._database.router.execute(META_PARTITION, command, grows=False)
        await self._database.visible(META_PARTITION)

    async def publish_text(self, by: int, name: str, text: str, *, important: bool) -> int:
        """Publish a new version of a text and return its number. An empty text removes it. Raises Refused
        `invalid_field`."""
        text = validation.plain_lines(text).strip()
        site_texts.check_site_text(name, text)
        command = site_texts.PublishText(by, name, text, important)
        done = await self._database.do(SITE_PARTITION, command, site_texts.Published)
        await self._database.visible(SITE_PARTITION)
        await self._store({_TEXTS: str(done.result.number)})
        return done.result.number


# --- checks --------------------------------------------------------------------------------------------
def checked_settings(changes: SiteChanges) -> dict[str, str]:
    """Return the cluster settings of all changes except the rules. Raises Refused `invalid_field`."""
    settings: dict[str, str] = {}
    if changes.federation_url is not None:  # before the mode, which needs them
        settings[_FEDERATION_URL] = changes.federation_url
        settings[_FEDERATION_SINCE] = str(changes.federation_since_ms or "")
        settings[_FEDERATION_ON] = str(changes.federation_on_ms or "")
    if changes.name is not None:
        settings[_NAME] = check_site_name(changes.name)
    for setting, value, known in (
        (_NEW_ACCOUNTS, changes.new_accounts, NEW_ACCOUNTS),  # before sign-up opens
        (_SIGN_UP, changes.sign_up, MODES),
        (_COLOURS, changes.colours, COLOURS),
        (_FRONT_PAGE, changes.front_page, FRONT_PAGES),
        (_EMBEDDING, changes.embedding, EMBEDDING),  # before visitors are let in
        (_READERS, changes.readers, READERS),
        (_SEARCH_ENGINES, changes.search_engines, SEARCH_ENGINES),
        (_FEDERATION, changes.federation, FEDERATION_MODES),
    ):
        if value is not None:
            if value not in known:
                name = setting.removeprefix("site.")
                raise Refused("invalid_field", f"{name}: want one of {', '.join(known)}")
            settings[setting] = value if value != known[0] else ""
    if changes.question is not None:
        settings[_QUESTION] = _check_lines("question", changes.question, QUESTION_MAX)
    if changes.welcome is not None:
        settings[_WELCOME] = _check_lines("welcome", changes.welcome, WELCOME_MAX)
    if changes.invitations_each is not None:
        if not 0 <= changes.invitations_each <= INVITATIONS_EACH_MAX:
            raise Refused("invalid_field", f"invitations_each: want 0 to {INVITATIONS_EACH_MAX}")
        settings[_INVITATIONS_EACH] = str(changes.invitations_each or "")
    if changes.posts is not None:
        settings[_POSTS] = " ".join(dict.fromkeys(map(_check_post, changes.posts)))
        if len(changes.posts) > SHOWN_MAX:
            raise Refused("invalid_field", f"posts: want at most {SHOWN_MAX} ids")
    for name, setting, days, usual, days_max in (
        ("addresses_days", _ADDRESSES_DAYS, changes.addresses_days, ADDRESSES_DAYS, KEPT_DAYS_MAX),
        ("log_days", _LOG_DAYS, changes.log_days, 0, KEPT_DAYS_MAX),
        ("decisions_days", _DECISIONS_DAYS, changes.decisions_days, 0, KEPT_DAYS_MAX),
        ("trash_days", _TRASH_DAYS, changes.trash_days, TRASH_DAYS, TRASH_DAYS_MAX),
    ):
        if days is not None:
            if not 0 <= days <= days_max:
                raise Refused("invalid_field", f"{name}: want 0 to {days_max}")
            settings[setting] = "" if days == usual else str(days)
    return settings | _look_settings(changes)


def _look_settings(changes: SiteChanges) -> dict[str, str]:
    settings: dict[str, str] = {}
    if changes.logo is not None:
        settings[_LOGO] = changes.logo
    if changes.dark_logo is not None:
        settings[_DARK_LOGO] = changes.dark_logo
    if changes.logo_only is not None:
        settings[_LOGO_ONLY] = "1" if changes.logo_only else ""
    if changes.accent is not None:
        if changes.accent and not ACCENT.fullmatch(changes.accent):
            raise Refused("invalid_field", "accent: want # and six hexadecimal digits, such as #0a5a7d")
        settings[_ACCENT] = changes.accent.lower()
    elif changes.colours is not None:
        settings[_ACCENT] = ""  # it would hide the chosen palette
    return settings


def _check_post(id: str) -> str:
    try:
        return str(parse_id(id))
    except IdError as error:
        raise Refused("invalid_field", f"posts: {error}") from None


def check_site_name(name: str) -> str:
    """Return the name without surrounding white space. Raises Refused `invalid_field` if it has several
    lines, control characters or too many characters."""
    name = name.strip()
    if len(name) > NAME_MAX or validation.has_control(name):
        raise Refused("invalid_field", f"name: want one line of at most {NAME_MAX} characters")
    return name


def check_site_rules(rules: str) -> str:
    """Return the rules with normalized line ends and tabs. Raises Refused `invalid_field` for control
    characters and too long a text."""
    return _check_lines("rules", rules, RULES_MAX)


def _check_lines(name: str, text: str, length_max: int) -> str:
    text = validation.plain_lines(text).strip()
    if len(text) > length_max or validation.has_control(text, lines=True):
        raise Refused("invalid_field", f"{name}: want at most {length_max} characters, no control characters")
    return text
