"""Which new photos are fetched first."""

from node.blobs.prefetch_queue import FOLLOWERS_MIN, POSTS_MAX, PrefetchQueue


def test_the_most_followed_author_comes_first_and_the_least_followed_is_dropped():
    queue = PrefetchQueue()
    for post in range(POSTS_MAX + 5):
        queue.add(post, FOLLOWERS_MIN + post)
    queue.add(9999, FOLLOWERS_MIN - 1)
    assert (len(queue), queue.dropped) == (POSTS_MAX, 5)
    assert [queue.take(), queue.take()] == [POSTS_MAX + 4, POSTS_MAX + 3]
    queue.remove(POSTS_MAX + 2)
    assert queue.take() == POSTS_MAX + 1
    while queue.take() is not None:
        pass
    assert not queue
