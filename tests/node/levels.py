"""Lets one module behave as if the cluster had not reached a feature level."""

from node.social.feature_levels import Level


def unreached(name):
    """Return a stand-in for a module's `Level`, in which the level with this name is never reached."""
    return type("Level", (Level,), {name: 1000})
