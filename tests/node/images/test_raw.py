"""The choice among the JPEG pictures in a raw file."""

import numpy as np
import pytest

from node.images import probe, raw
from node.images.decode import decode
from node.images.variant_specs import ImageRefused
from tests.node.images.test_deep_samples import tiff_file
from tests.node.images.test_more_formats import halves, raw_file, saved


def test_a_grey_preview_counts_only_without_one_in_colour():
    grey = saved(halves(1000, 500).convert("L"), "JPEG")
    assert decode(raw_file(probe.TIFF, 160) + grey).raw_preview == (500, 1000)
    assert decode(raw_file(probe.TIFF, 800) + grey).raw_preview == (400, 800)


def test_one_strip_of_several_is_not_a_preview():
    def dng(rows):
        version = (raw.DNG_VERSION, "B", 4, (1, 4, 0, 0))
        samples = np.asarray(halves(800, 64))
        return tiff_file(samples, compression="jpeg", rowsperstrip=rows, extratags=[version])

    assert decode(dng(64)).raw_preview == (800, 64)
    with pytest.raises(ImageRefused, match="no large preview"):
        decode(dng(16))
