"""Keeps many workloads registered, as so many processes of `mesh-node run` would. usage: many_workloads.py SOCKET COUNT"""

import asyncio
import contextlib
import json
import resource
import sys


async def keep_registered(path: str, number: int) -> None:
    body = json.dumps({
        "service": "many", "name": f"many-{number}", "version": "v1", "namespace": "default", "port": 20000 + number,
        "protocol": "http", "weight": 1, "labels": {}, "healthDelaySeconds": 3600})
    while True:
        with contextlib.suppress(OSError):
            reader, writer = await asyncio.open_unix_connection(path)
            with contextlib.closing(writer):
                writer.write(f"POST /v1/workloads HTTP/1.1\r\nhost: mesh\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode())
                await reader.read()
        await asyncio.sleep(0.25)


async def main(path: str, count: int) -> None:
    await asyncio.gather(*(keep_registered(path, number) for number in range(count)))


if __name__ == "__main__":
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    asyncio.run(main(sys.argv[1], int(sys.argv[2])))
