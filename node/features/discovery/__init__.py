"""Search, hashtags, trends, suggestions and the ranked feed, from an index that each node builds itself."""
