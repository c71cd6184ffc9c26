"""Everything that any release offered is still there."""

from tests.crash.node_process import ROOT
from tests.upgrade.interfaces import RECORDED, interfaces


def test_no_route_field_command_option_setting_or_metric_has_gone(tmp_path):
    missing = set(RECORDED.read_text().splitlines()) - interfaces(ROOT, tmp_path)
    assert not missing, "\n".join(sorted(missing))
