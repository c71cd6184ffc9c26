"""Blocks, which also end follows and conversations."""
