"""Types into a shell of `mesh-node exec` on a terminal, and prints its exit code."""

import os
import pty

pid, terminal = pty.fork()
if pid == 0:
    os.execvp("mesh-node", ["mesh-node", "exec", "--", "bash", "--norc"])


def answer(keys, words):
    os.write(terminal, keys)
    seen = b""
    while words not in seen:
        seen += os.read(terminal, 4096)


answer(b"sh -c 'echo job $((6*7)); exec sleep 600'\n", b"job 42")
answer(b"\x1a", b"Stopped")
# Until the killed job has ended, bash takes it for stopped, and would refuse to exit.
answer(b"kill -9 %1; disown %1; sh -c 'echo job $((6*8)); exec sleep 600'\n", b"job 48")
answer(b"\x03", b"# ")
answer(b"echo status $?\n", b"status 130")
os.write(terminal, b"exit 5\n")
print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
