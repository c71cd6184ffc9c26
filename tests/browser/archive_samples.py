"""Archives as Instagram, Mastodon and Pixelfed make them, built after their source code or users'
descriptions."""

import io
import json
import tarfile
import zipfile

from cli.drawings import landscape

PUBLIC = "https://www.w3.org/ns/activitystreams#Public"


def escaped(text):
    """Text as Instagram writes it: each byte of its UTF-8 form as a character."""
    return text.encode().decode("latin-1")


def instagram(folder):
    """Two parts. `posts.json` describes a post again, and says which one was archived."""
    activity = "your_instagram_activity/media"
    picture = "media/posts/202310/18021506776827159.jpg"
    album = ["media/posts/202401/180071.jpg", "media/posts/202401/180072.jpg"]
    story, hidden, sticker = (
        "media/stories/202401/s1.jpg",
        "media/archived_posts/202301/a1.jpg",
        "media/other/o1.jpg",
    )

    def medium(uri, at, title=""):
        metadata = {"camera_metadata": {"has_camera_metadata": False}}
        return {"uri": uri, "creation_timestamp": at, "media_metadata": metadata, "title": escaped(title)}

    def labelled(at, uris, caption, *more):
        media = [{"label": "Medien", "media": [medium(uri, at)]} for uri in uris]
        return {
            "timestamp": at,
            "media": [],
            "label_values": [*media, {"label": "Untertitel", "value": caption}, *more],
        }

    slides = {
        "title": "Medien",
        "dict": [{"title": "", "dict": [{"label": "Medien", "media": [medium(uri, 5)]}]} for uri in album],
    }
    place = {"title": "Ort", "dict": [{"title": "", "dict": [{"label": "Name", "value": escaped("Köln")}]}]}
    user = {
        "title": "", "media_map_data": {"Profilbild": {"uri": "media/other/face.jpg"}},
        "string_map_data": {
            "Benutzername": {"value": "ben"}, "Name": {"value": escaped("Bén")},
            "Steckbrief": {"value": "Hills"}, "Privates Konto": {"value": "Falsch"},
        },
    }  # fmt: skip
    documents = {
        # A list with a single post is only that post.
        f"{activity}/posts_1.json": {"media": [medium(picture, 1697847664, "Straße 😊")]},
        f"{activity}/posts.json": [
            labelled(1697847664, [picture], escaped("Straße 😊")),
            labelled(1704100000, ["media/posts/180.jpg"], escaped("Zwei Hügel"), slides, place),
            labelled(1672600000, [hidden], "Old"),
        ],
        f"{activity}/archived_posts.json": {
            "ig_archived_post_media": [{"media": [medium(hidden, 1672600000, "Old")]}]
        },
        f"{activity}/stories.json": {"ig_stories": [medium(story, 1704200000)]},
        f"{activity}/other_content.json": labelled(1704300000, [sticker], "Sticker"),
        "personal_information/personal_information/personal_information.json": {"profile_user": [user]},
    }
    files = [picture, *album, story, hidden, sticker, "media/other/face.jpg"]
    parts = [folder / "instagram-ben-1.zip", folder / "instagram-ben-2.zip"]
    with zipfile.ZipFile(parts[0], "w", zipfile.ZIP_DEFLATED) as first:
        for name, document in documents.items():
            first.writestr(name, json.dumps(document))
        first.writestr(files[0], landscape(0))
    with zipfile.ZipFile(parts[1], "w") as second:
        for number, name in enumerate(files[1:], 1):
            second.writestr(name, landscape(number))
    return parts


def mastodon(folder):
    """A tar file with a public post, one for followers, and a reply without pictures."""
    me = "https://social.example/users/ann"
    paths = [f"media_attachments/files/109/300/00{number}/original/{number}.jpg" for number in range(2)]

    def created(number, to, attachments):
        note = {
            "id": f"{me}/statuses/{number}", "type": "Note", "summary": None, "inReplyTo": None,
            "published": f"2022-11-0{number + 1}T08:00:00Z", "url": f"https://social.example/@ann/{number}",
            "to": [to], "cc": [], "sensitive": False, "content": f"<p>Post {number}<br />&amp; more</p>",
            "attachment": attachments, "tag": [],
        }  # fmt: skip
        return {
            "id": f"{note['id']}/activity",
            "type": "Create",
            "published": note["published"],
            "object": note,
        }

    media = [
        {
            "type": "Document",
            "mediaType": "image/jpeg",
            "url": f"/{path}",
            "name": "Hügel",
            "focalPoint": [0.5, 0.0],
        }
        for path in paths
    ]
    audiences = (PUBLIC, f"{me}/followers", PUBLIC)
    items = [created(number, to, media[number : number + 1]) for number, to in enumerate(audiences)]
    icon = {"type": "Image", "mediaType": "image/jpeg", "url": "avatar.jpg"}
    actor = {
        "type": "Person",
        "preferredUsername": "ann",
        "name": "Ann",
        "summary": "<p>Sea</p>",
        "icon": icon,
        "manuallyApprovesFollowers": False,
    }
    files = {
        paths[0]: landscape(10), paths[1]: landscape(11), "avatar.jpg": landscape(12),
        "outbox.json": json.dumps({"type": "OrderedCollection", "orderedItems": items}).encode(),
        "actor.json": json.dumps(actor).encode(),
    }  # fmt: skip
    with tarfile.open(folder / "archive-2023.tar.gz", "w:gz") as archive:
        for name, data in files.items():
            info = tarfile.TarInfo(name)
            info.size = len(data)
            archive.addfile(info, io.BytesIO(data))
    return folder / "archive-2023.tar.gz"


def pixelfed(folder, site):
    """Posts whose photos are at `site`; one of them was deleted there."""
    account = {
        "username": "cem",
        "display_name": "Cem",
        "note": "Trees",
        "avatar": f"{site}/storage/avatars/default.jpg",
    }
    posts = [
        {
            "_v": 1, "id": str(number), "url": f"{site}/p/cem/{number}", "uri": f"{site}/p/cem/{number}",
            "reblog": None, "content": f"Tree {number}", "content_text": f"Tree {number}",
            "visibility": "public", "sensitive": False,
            "created_at": f"2021-0{number + 1}-01T10:00:00.000Z", "spoiler_text": "", "account": account,
            "media_attachments": [{"type": "image", "url": f"{site}/{number}.jpg", "description": "Tree"}],
        }
        for number in range(3)
    ]  # fmt: skip
    (folder / "pixelfed-statuses.json").write_text(
        json.dumps([{"data": posts}], indent=4, ensure_ascii=False)
    )
    return folder / "pixelfed-statuses.json"
