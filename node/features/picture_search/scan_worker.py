"""Compares a vector with those of the photos. Runs in worker processes, and needs no model."""

from typing import Final

import numpy

from node.features.picture_search.jobs import Hit, Scanned, ScanVectors
from node.features.picture_search.model.vectors import row_type

BLOCK_ROWS: Final = 128  # their floats fit into the processor's cache


def scan_vectors(job: ScanVectors) -> Scanned:
    """The integers' products add up to less than 2^24, so floats hold them exactly. A photo thus has the same
    score in any file and on any processor, on which cursors rely."""
    scan = job.scan
    vector_type = row_type(len(scan.values) - row_type(0).itemsize)
    entry_type = numpy.dtype([("owner", ">u8"), ("media", ">u8"), ("vector", vector_type)])
    (query,) = numpy.frombuffer(scan.values, vector_type)
    query_values, matches = query["values"].astype("f4"), []
    mask = numpy.sort(numpy.fromfile(job.source / str(job.mask_number), "u8"))
    for number in job.file_numbers:
        entries = numpy.fromfile(job.source / str(number), entry_type)
        values, scores = entries["vector"]["values"], entries["vector"]["scale"].astype("f8") * query["scale"]
        for start in range(0, len(entries), BLOCK_ROWS):
            block = slice(start, start + BLOCK_ROWS)
            scores[block] *= values[block].astype("f4") @ query_values
        media = entries["media"].astype("u8")
        is_match = (scores >= scan.score_min) & (mask.take(mask.searchsorted(media), mode="clip") == media)
        matches.append((scores[is_match], media[is_match], entries["owner"][is_match]))
    scores, media, owners = map(numpy.concatenate, zip(*matches, strict=True))
    is_selected = numpy.full(len(scores), True)
    if after := scan.after:
        is_selected &= (scores < after.score) | ((scores == after.score) & (media < after.media))
    selected = numpy.flatnonzero(is_selected)
    best = selected[numpy.lexsort((media[selected], scores[selected]))[::-1][: job.limit]]
    return Scanned(list(map(Hit, scores[best].tolist(), media[best].tolist(), owners[best].tolist())))
