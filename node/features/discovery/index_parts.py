"""All tables of the discovery index, in the order in which they are brought up to date."""

from typing import Final

from node.features.discovery.index_part import Feature
from node.features.discovery.popular_posts import PopularPosts
from node.features.discovery.search_tables import SearchTables

INDEX_PARTS: Final[tuple[Feature, ...]] = (SearchTables(), PopularPosts())
