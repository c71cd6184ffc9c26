"""Declares how archives treat the vectors. A member's choice is in the section `account_settings`."""

from node.social.picture_vectors import PICTURE_VECTORS
from node.social.sections import exclude

exclude("numbers that a model computes from the photos", PICTURE_VECTORS)
