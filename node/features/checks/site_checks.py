"""The checks of a node, as its services have them."""

from typing import NamedTuple

from node.features.checks.classifier import Classifier
from node.features.checks.picture_lists import PictureLists
from node.features.checks.texts import TextChecks


class SiteChecks(NamedTuple):
    texts: TextChecks
    lists: PictureLists
    classifier: Classifier
