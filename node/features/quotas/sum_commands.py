"""Makes the sums of `node/social/space_sums.py`."""

from collections import Counter
from collections.abc import Callable
from typing import Any, Final

from cluster.partition.apply import Apply
from node.features.quotas.reads import gaps_between, media_between, uses_of
from node.social import space_sums
from node.social.space_sums import SPACE_SUMS, SUMMING, SpaceSum, SpaceSumKey, SummingKey, SumSpace
from storage.ids import ID_MAX

LASTING_USES: Final = ("posts", "album_uploads", "messages", "stories")


def sum_space(apply: Apply, work: SumSpace) -> SumSpace | None:
    """Make one sum. The newest media get none until they are enough."""
    owner = work.owner
    sums = dict(SPACE_SUMS.scan(apply, owner))
    for after, last in gaps_between(sums):
        media = media_between(apply, owner, after, last)
        is_full = len(media) == space_sums.SUM_MEDIA
        if is_full or (media and last != ID_MAX):
            sizes, left_out = Counter[str](), list[int]()
            for used in uses_of(apply, media):
                if used.use in LASTING_USES and not used.is_passing:
                    sizes[used.use] += used.size
                else:
                    left_out.append(used.media)
            key = SpaceSumKey(owner, max(media) if is_full else last)
            SPACE_SUMS.put(apply, key, SpaceSum(after, dict(sizes), tuple(left_out)))
            return work
    SUMMING.delete(apply, SummingKey(owner))
    return None


WORK: Final[dict[type, Callable[..., Any]]] = {SumSpace: sum_space}
