"""Makes links of the names, web addresses and hashtags in a text; everything else is escaped.

Names are not looked up here: views say which of them are `unlinked`, because they belong to somebody else by
now. Other sites do not learn where a reader came from, and search engines give no credit for these links. The
scripts do the same (`static/mentions.js`); a test holds the two together.
"""

from collections.abc import Collection
from typing import Final
from urllib.parse import quote

from markupsafe import Markup
from msgspec import UnsetType

from node.social.hashtags import Hashtag, find_hashtags
from node.social.text_links import Address, Mention, find_links

_MENTION: Final = Markup('<a class="mention" href="%s/@%s">%s</a>')
_HASHTAG: Final = Markup('<a class="mention" href="%s/tags/%s">%s</a>')
_ADDRESS: Final = Markup('<a class="mention" href="%s" dir="ltr" rel="%s">%s</a>')
REL: Final = "nofollow ugc noopener noreferrer"


def links_of(
    text: str, hashtags: Collection[str], unlinked: Collection[str] = ()
) -> list[Mention | Address | Hashtag]:
    """Return the mentions and addresses of a text, and those of its `hashtags`, in order."""
    links: list[Mention | Address | Hashtag] = [
        link for link in find_links(text) if not (isinstance(link, Mention) and link.name.lower() in unlinked)
    ]
    if hashtags:
        links += [tag for tag in find_hashtags(text) if tag.name in hashtags]
        links.sort(key=lambda link: link.start)
    return links


def linked(
    text: str, hashtags: Collection[str] = (), root: str = "", unlinked: Collection[str] | UnsetType = ()
) -> Markup:
    """Return a text as HTML. Mentions and those of its `hashtags` lead to pages under the path `root`."""
    parts: list[Markup] = []
    end = 0
    for link in links_of(text, hashtags, unlinked or ()):
        parts.append(Markup.escape(text[end : link.start]))
        if isinstance(link, Hashtag):
            parts.append(_HASHTAG % (root, quote(link.name, safe=""), text[link.start : link.end]))
        elif isinstance(link, Mention):
            parts.append(_MENTION % (root, link.name, text[link.start : link.end]))
        else:
            parts.append(_ADDRESS % (link.href, REL, link.shown))
        end = link.end
    parts.append(Markup.escape(text[end:]))
    return Markup("").join(parts)
