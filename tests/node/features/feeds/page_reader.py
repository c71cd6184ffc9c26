"""Decodes feed pages as strictly as a client can."""

import msgspec

from node.features.posts.views import PostView

decode = msgspec.json.Decoder(list[PostView]).decode


def posts_of(page):
    posts = decode(page.posts)
    assert len(posts) == page.count
    return posts


def ids_of(page):
    return [int(post.id) for post in posts_of(page)]
