"""Leaves out the tests that need a package without a wheel for this Python (setup.cfg)."""

import pytest

from node.operations.maintenance.deployment import WITHOUT_WHEELS

REASON = "a package has no wheel for this Python"
needs_wheels = pytest.mark.skipif(bool(WITHOUT_WHEELS), reason=REASON)


def skip_without_onnxruntime(report):
    """Change the report of a module that could not be imported for that reason."""
    if WITHOUT_WHEELS and report.failed and "No module named 'onnxruntime'" in report.longreprtext:
        report.outcome, report.longrepr = "skipped", (report.nodeid, 0, REASON)
    return report
