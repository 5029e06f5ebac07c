"""The CPU time and the memory of another process."""

import time


def cpu_seconds(pid: int) -> float:
    """Reads the process's clock, as clock_getcpuclockid(3) names it. /proc counts only in ticks of 10 ms."""
    return time.clock_gettime(~pid << 3 | 2)


def resident_bytes(pid: int) -> int:
    return status_bytes(pid, "VmRSS")


def private_bytes(pid: int) -> int:
    """Resident, without the pages of program and libraries, which the system can drop."""
    return status_bytes(pid, "RssAnon", "RssShmem")


def status_bytes(pid: int, *names: str) -> int:
    with open(f"/proc/{pid}/status") as status:
        return sum(int(line.split()[1]) * 1024 for line in status if line.split(":")[0] in names)
