"""On a bare Debian 13, the demo installs its libraries, builds, and passes its tour."""

import pytest
from build_root import BuildRoot

pytestmark = [pytest.mark.clock, pytest.mark.long]


def test_the_demo(tmp_path):
    BuildRoot(tmp_path).check_the_demo()
