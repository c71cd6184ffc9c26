"""Tests of node/media, with images created by code, real codecs and real worker processes."""
