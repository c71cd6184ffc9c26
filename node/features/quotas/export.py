"""Excludes the sums of an account's space from archives."""

from node.social.sections import exclude
from node.social.space_sums import SPACE_SUMS, SUMMING

exclude("sums of the sizes of media, which are in the archive", SPACE_SUMS, SUMMING)
