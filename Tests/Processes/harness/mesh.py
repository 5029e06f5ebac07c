"""A cluster of mesh-node processes on loopback addresses of its own, for tests with real clients."""

import contextlib
import ctypes
import fnmatch
import http.client
import json
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import urllib.parse

from objects import stream
from process_costs import resident_bytes

METRICS_PORT = 15020
# Only ends a command that hangs.
COMMAND_SECONDS = 300
# By default a change gives up after 10 s, which a busy machine can need.
PATIENT = ("--timeout", "2m")
PR_SET_CHILD_SUBREAPER = 36
# The servers and files of most tests lie on the nodes' own host. A test of these keys themselves starts from NO_PERMISSIONS.
PERMISSIONS: dict[str, list[str]] = {"fileRoots": ["/"], "socketRoots": ["/"], "scriptNamespaces": ["*"], "localEndpointNamespaces": ["*"]}
NO_PERMISSIONS: dict[str, list[str]] = {key: [] for key in PERMISSIONS}


def adopt_orphans(is_wanted):
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, int(is_wanted), 0, 0, 0)


class UnixConnection(http.client.HTTPConnection):
    def __init__(self, path, timeout):
        super().__init__("localhost", timeout=timeout)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


class Mesh:
    """Starts nodes and workloads, and ends exactly those processes. A subclass adds a scenario, and leaves the tear-down to this class."""

    def __init__(self, program, nodes=2, gateways=("n1",), start_options=(), network=None, reloads=False, **settings):
        """`network` is the first three numbers of the nodes' addresses, where those are not loopback.

        With `reloads`, the processes that reloads start are ended too. `settings` are keys of the cluster file.
        """
        self.program = os.path.abspath(program)
        self.directory = tempfile.mkdtemp(prefix="mesh-processes-")
        network = network or f"127.{random.randint(16, 250)}.{random.randint(0, 254)}"
        self.addresses = {f"n{i}": f"{network}.{i}" for i in range(1, nodes + 1)}
        self.processes = {}
        self.start_options = list(start_options)
        # What stands before each command of a node, to run it somewhere else.
        self.prefixes = {}
        # The block ends with `at_end`. Then the processes end, and then these servers stop.
        self.servers = []
        self.at_end = contextlib.ExitStack()
        self.at_end.callback(self._tear_down)
        if reloads:
            # Successors become children of this process, as they do of systemd.
            adopt_orphans(True)
            self.at_end.callback(self._kill_successors)
        os.mkdir(f"{self.directory}/seed")
        file = {
            "cluster": "clients",
            "config": ["seed"],
            "accessLog": "stdout",
            # Two nodes have one voter, which is a warning unless it is meant.
            **({"voters": 1} if nodes == 2 else {}),
            "nodes": [
                {"name": name, "address": address, "locality": f"local/{name}", "gateway": name in gateways}
                for name, address in self.addresses.items()
            ],
        }
        self.write("cluster.json", file | PERMISSIONS | settings)

    @property
    def address(self):
        """The address of n1, which has the gateway by default."""
        return self.addresses["n1"]

    @property
    def cluster_file(self):
        return f"{self.directory}/cluster.json"

    def __enter__(self):
        return self

    def __exit__(self, _kind=None, error=None, _traceback=None):
        with self.at_end:
            if isinstance(error, Exception):
                print(self.logs())

    def _kill_successors(self):
        for node in self.addresses:
            with contextlib.suppress(OSError, ValueError):
                if not has_ended(pid := self.pid(node)):
                    os.kill(pid, signal.SIGKILL)

    def _tear_down(self):
        for process in reversed(list(self.processes.values())):
            if process.poll() is None:
                process.send_signal(signal.SIGTERM)
        deadline = time.monotonic() + 20
        for process in self.processes.values():
            try:
                process.wait(max(0.1, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        for server in self.servers:
            server.stop()
        shutil.rmtree(self.directory, ignore_errors=True)

    def write(self, name, content):
        """Writes text, or anything else as JSON, into the cluster's folder. Returns the path."""
        path = pathlib.Path(self.directory, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return str(path)

    def write_config(self, name, text):
        self.write(f"seed/{name}", text)

    @contextlib.contextmanager
    def editing(self):
        file = json.loads(pathlib.Path(self.cluster_file).read_text())
        yield file
        self.write("cluster.json", file)

    def configure(self, first_node=(), **settings):
        with self.editing() as file:
            file.update(settings)
            file["nodes"][0].update(first_node)

    def move(self, node, address, **fields):
        with self.editing() as file:
            next(entry for entry in file["nodes"] if entry["name"] == node).update(address=address, **fields)
        self.addresses[node] = address

    def make_certificate(self, name, subject, *extensions, options=()):
        """Writes NAME.crt and NAME.key, and returns their paths. `options` are those of `openssl req`."""
        certificate, key = f"{self.directory}/{name}.crt", f"{self.directory}/{name}.key"
        added = [word for extension in extensions for word in ("-addext", extension)]
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", subject,
                        "-out", certificate, "-keyout", key, *options, *added], cwd=self.directory, check=True, capture_output=True)
        return certificate, key

    def spawn(self, name, arguments, **options):
        log = open(f"{self.directory}/{name}.log", "ab")
        process = subprocess.Popen(arguments, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.directory, **options)
        if (earlier := self.processes.get(name)) and earlier.poll() is None:
            self.processes[f"{name}-{earlier.pid}"] = earlier
        self.processes[name] = process
        return process

    def command_line(self, node, *arguments):
        return [self.program, *arguments, "--config", self.cluster_file, "--node", node]

    def attempt(self, *arguments, node="n1", stdin="", stderr=subprocess.PIPE, timeout=COMMAND_SECONDS):
        """Runs a command of mesh-node, and returns the ended process whatever its exit code."""
        if arguments[0] in ("apply", "delete", "rollback") and "--wait" in arguments and "--timeout" not in arguments:
            arguments += PATIENT
        return subprocess.run(self.command_line(node, *arguments), cwd=self.directory, input=stdin, stdout=subprocess.PIPE, stderr=stderr,
                              text=True, timeout=timeout)

    def command(self, *arguments, check=True, **options):
        """The standard output of a command. Takes the options of `attempt`."""
        done = self.attempt(*arguments, **options)
        if check and done.returncode != 0:
            raise RuntimeError(f"mesh-node {' '.join(arguments)}: {done.stdout}{done.stderr or ''}")
        return done.stdout

    def outcome(self, *arguments, **options):
        """The exit code and all output of a command."""
        done = self.attempt(*arguments, stderr=subprocess.STDOUT, **options)
        return done.returncode, done.stdout

    def json(self, *arguments, **options):
        return json.loads(self.command(*arguments, "-o", "json", **options))

    def apply(self, *objects, node="n1", options=("--wait",), check=True):
        """Each object is a dictionary or YAML text. Returns all that the command says, its warnings too."""
        return self.submit("apply", objects, options, node=node, check=check)

    def delete(self, *objects, node="n1"):
        return self.submit("delete", objects, ("--wait",), node=node)

    def submit(self, verb, objects, flags, **options):
        return self.command(verb, "-f", "-", *PATIENT, *flags, stdin=stream(*objects), stderr=subprocess.STDOUT, **options)

    @contextlib.contextmanager
    def applied(self, *objects, **options):
        """The objects are in force while the block runs."""
        said = self.apply(*objects, **options)
        try:
            yield said
        finally:
            self.delete(*objects)

    def metrics(self, node="n1"):
        with contextlib.closing(http.client.HTTPConnection(self.addresses[node], METRICS_PORT, timeout=60)) as connection:
            connection.request("GET", "/metrics")
            return connection.getresponse().read().decode()

    def metric(self, name, node="n1", **labels):
        """The sum of the series that have these labels. In a value, `*` stands for any text."""
        def has_labels(line):
            found = dict(re.findall(r'(\w+)="(.*?)"[,}]', line))
            return all(key in found and fnmatch.fnmatchcase(found[key], value) for key, value in labels.items())

        lines = [line for line in self.metrics(node).splitlines() if line.startswith((name + " ", name + "{"))]
        return sum(float(line.split()[-1]) for line in lines if has_labels(line))

    def pid(self, node):
        """The node's present process, which a reload replaces."""
        return int(pathlib.Path(self.directory, ".mesh", node, "node.lock").read_text())

    def stop(self, name, by=signal.SIGTERM, seconds=COMMAND_SECONDS):
        self.processes[name].send_signal(by)
        self.processes[name].wait(seconds)

    def kill(self, *names):
        """Ends nodes or workloads by SIGKILL, all at once."""
        for name in names:
            self.processes[name].kill()
        for name in names:
            self.processes[name].wait()

    def restart(self, node):
        """Starts a node that has ended, and waits until it is ready."""
        self.start_node(node)
        eventually(lambda: self.is_ready(node), f"{node} is ready", 120)

    def prefix(self, node):
        return self.prefixes.get(node, [])

    def start_node(self, name, *options):
        return self.spawn(name, [*self.prefix(name), *self.command_line(name, "start", *self.start_options, *options)])

    def start(self):
        self.command("cluster", "init")
        for name in self.addresses:
            self.start_node(name)
        eventually(lambda: all(self.is_ready(name) for name in self.addresses), "nodes are ready", 120)

    def is_ready(self, node):
        try:
            status = self.json("status", node=node, timeout=30)
        except Exception:
            return False
        return status["ready"]

    def run(self, service, port, command, node="n2", options=()):
        """Starts COMMAND as a workload of the mesh; returns the process of `mesh-node run`."""
        return self.spawn(
            f"run-{service}-{node}",
            [*self.prefix(node), self.program, "run", "--config", self.cluster_file, "--node", node, "--service", service, "--port", str(port),
             *options, *(["--", *command] if command else [])],
        )

    def run_caller(self, service, node, *options, name=None):
        """Starts an idle workload with a service account of the same name, and returns the address and port of its outbound proxy."""
        path = pathlib.Path(self.directory, f"{name or service}.proxy")
        line = self.command_line(node, "run", "--service", service, "--service-account", service, *options)
        self.spawn(name or service, [*self.prefix(node), *line, "--", "sh", "-c", f'echo "$http_proxy" >{path}; exec sleep infinity'])
        url = urllib.parse.urlsplit(eventually(lambda: path.exists() and path.read_text().strip(), f"{service} runs", 120))
        return url.hostname, url.port

    def resident_bytes(self, node):
        return resident_bytes(self.processes[node].pid)

    def log(self, name, lines=20):
        """The end of a node's log without the access log, and how many of those lines there were by status and flags."""
        kept, counts = [], {}
        with open(f"{self.directory}/{name}.log", errors="replace") as log:
            for line in log:
                if line.startswith("[") and '" ' in line:
                    key = " ".join(line.split('" ', 1)[1].split()[:3])
                    counts[key] = counts.get(key, 0) + 1
                else:
                    kept.append(line)
        table = "".join(f"  {count:8} {key}\n" for key, count in sorted(counts.items()))
        return f"---- {name}\n{''.join(kept[-lines:])}requests:\n{table}"

    def logs(self):
        return "".join(self.log(name, 20 if name in self.addresses else 8) for name in self.processes)


def has_ended(child):
    try:
        return os.waitid(os.P_PID, child, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None
    except ChildProcessError:
        return True


def eventually(condition, what, seconds=30):
    """Polls until the condition holds, and returns its value; the bound only ends a test that would never pass."""
    deadline = time.monotonic() + seconds
    while True:
        # Read before the look: one that began in time and took long says nothing about the end of the time.
        is_last = time.monotonic() >= deadline
        if result := condition():
            return result
        if is_last:
            raise TimeoutError(f"not within {seconds} s: {what}")
        time.sleep(0.05)
