"""The CPU time and the memory of another process."""

import math
import time
from collections.abc import Collection


def cpu_seconds(pid: int) -> float:
    """Reads the process's clock, as clock_getcpuclockid(3) names it. /proc counts only in ticks of 10 ms."""
    return time.clock_gettime(~pid << 3 | 2)


def cpu_seconds_once_quiet(pids: Collection[int]) -> float:
    """Waits, for at most a second, until the processes use less than a tenth of a core. mesh-load has the same rule in CPUMeter."""
    before = -math.inf
    for _ in range(200):
        seconds = sum(map(cpu_seconds, pids))
        if seconds - before < 0.0005:
            break
        before = seconds
        time.sleep(0.005)
    return seconds


def resident_bytes(pid: int) -> int:
    return status_bytes(pid, "VmRSS")


def private_bytes(pid: int) -> int:
    """Resident, without the pages of program and libraries, which the system can drop."""
    return status_bytes(pid, "RssAnon", "RssShmem")


def status_bytes(pid: int, *names: str) -> int:
    with open(f"/proc/{pid}/status") as status:
        return sum(int(line.split()[1]) * 1024 for line in status if line.split(":")[0] in names)
