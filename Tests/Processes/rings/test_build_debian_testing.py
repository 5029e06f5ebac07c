"""With the libraries of Debian testing, the demo builds and passes its tour. So a break is found before a distribution releases it."""

import pytest
from build_root import BuildRoot

pytestmark = [pytest.mark.clock, pytest.mark.long]


def test_the_demo(tmp_path):
    root = BuildRoot(tmp_path)
    # The rest stays Debian 13's: the toolchain needs a libxml2 that testing no longer has.
    # After a security update, a library of Debian 13 can be newer than testing's, and has to give way.
    root.install("""sed -i s/trixie/testing/ /etc/apt/sources.list
        printf 'Package: *\\nPin: release a=testing\\nPin-Priority: 1001\\n' >/etc/apt/preferences.d/testing
        echo 'APT::Get::Allow-Downgrades "true";' >/etc/apt/apt.conf.d/testing
        scripts/install/retry apt-get update -qq --error-on=any
        scripts/install/retry apt-get install -y -qq --no-install-recommends libc6-dev g++""")
    root.check_the_demo()
