"""Pure parsers for the archives of this and other networks."""
