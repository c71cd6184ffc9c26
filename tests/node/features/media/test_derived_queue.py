"""The order in which files of photos are made."""

from node.features.media.derived_queue import (
    FAILED_MAX,
    FAILED_S,
    POST_DELAY_S,
    POSTS_MAX,
    REQUESTED_MAX,
    DerivedQueue,
    Photo,
    Task,
)

A, B = Photo(1, 10), Photo(1, 11)


def test_the_newest_request_comes_first_with_all_files_of_its_photo():
    queue = DerivedQueue()
    for photo, name in ((A, "xlarge.webp"), (B, "xlarge.webp"), (A, "large.avif"), (A, "large.avif")):
        assert queue.request(photo, name, 0)
    assert len(queue) == 2
    assert queue.take() == Task(A, ("xlarge.webp", "large.avif"))
    assert queue.take() == Task(B, ("xlarge.webp",))
    assert queue.take() is None


def test_downloads_of_originals_come_first():
    queue = DerivedQueue()
    for photo, name in ((A, "large.avif"), (A, "original"), (B, "large.avif")):
        assert queue.request(photo, name, 0)
    assert queue.take() == Task(A, ("original",))
    assert queue.take() == Task(B, ("large.avif",))
    queue.finish(Task(A, ("original",)))
    assert queue.take() == Task(A, ("large.avif",))


def test_a_file_is_not_made_twice():
    queue = DerivedQueue()
    queue.request(A, "xlarge.webp", 0)
    task = queue.take()
    assert queue.request(A, "xlarge.webp", 0) and queue.take() is None
    queue.request(A, "large.avif", 0)
    assert queue.take() is None, "the photo is being decoded"
    queue.finish(task)
    assert queue.take() == Task(A, ("large.avif",))


def test_a_failed_file_is_tried_again_later():
    queue = DerivedQueue()
    queue.request(A, "xlarge.webp", 0)
    queue.finish(queue.take(), 5)
    assert not queue.request(A, "xlarge.webp", 4 + FAILED_S)
    assert queue.request(A, "large.avif", 6) and queue.request(A, "xlarge.webp", 5 + FAILED_S)


def test_everything_is_bounded():
    queue = DerivedQueue()
    for media in range(REQUESTED_MAX + 3):
        queue.request(Photo(1, media), "xlarge.webp", 0)
    assert len(queue) == REQUESTED_MAX
    taken = [queue.take() for _ in range(REQUESTED_MAX)]
    assert min(task.photo.media for task in taken) == 3
    for media in range(FAILED_MAX + 1):
        queue.request(Photo(2, media), "xlarge.webp", 0)
        queue.finish(queue.take(), 1)
    assert queue.request(Photo(2, 0), "xlarge.webp", 2), "the oldest failure is forgotten"
    for post in range(POSTS_MAX + 1):
        queue.add_post(post, 0)
    assert queue.take_post(POST_DELAY_S) == 1


def test_new_posts_wait_for_a_while():
    queue = DerivedQueue()
    queue.add_post(7, 100)
    assert queue.take_post(99 + POST_DELAY_S) is None
    assert queue.take_post(100 + POST_DELAY_S) == 7
    assert queue.take_post(1000) is None
