"""A pytest plug-in that gives kazoo's tests three Althing processes in place of ZooKeeper. See `npm run kazoo`."""
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time

import kazoo.testing.harness
import pytest

SECONDS_PER_TEST = 180

ADMINISTRATION = "changes the ensemble with reconfig, which is refused: use `althing member`"
SASL = "needs SASL, which is refused"
# These must fail. One that passes fails the run, so the list stays true.
EXPECTED_FAILURES = {
    "TestReconfig::test_no_super_auth": ADMINISTRATION,
    "TestReconfig::test_add_remove_observer": ADMINISTRATION,
    "TestReconfig::test_bad_input": ADMINISTRATION,
    "TestLegacySASLDigestAuthentication::test_connect_sasl_auth": SASL,
    "TestSASLDigestAuthentication::test_connect_sasl_auth": SASL,
}
NOT_RUN = {
    "TestClientConstructor::test_connection_timeout": "dials a port that is not the cluster's",
    "TestClientConstructor::test_invalid_hostname": "dials a host that is not the cluster's",
}


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return ports


class Member:
    """A node, with the names that kazoo uses for a server."""

    def __init__(self, cluster, arguments, port):
        self.address = f"127.0.0.1:{port}"
        self.client_port = port
        self._cluster = cluster
        self._arguments = arguments + ["--zookeeper", self.address]
        self._process = None

    @property
    def running(self):
        return self._process is not None and self._process.poll() is None

    def launch(self):
        if not self.running:
            command = [os.environ["ALTHING_NODE"], os.environ["ALTHING_MAIN"], "node", *self._arguments]
            self._process = subprocess.Popen(command, stdout=self._cluster.log, stderr=self._cluster.log)

    def run(self):
        self.launch()
        self._cluster.wait_until_it_serves()

    def stop(self):
        if self.running:
            self._process.terminate()
            self._process.wait()

    def serves(self):
        try:
            with socket.create_connection(("127.0.0.1", self.client_port), 5) as connection:
                connection.sendall(b"isro")
                return connection.recv(8) == b"rw"
        except OSError:
            return False


class Cluster(list):
    def __init__(self):
        self.folder = tempfile.mkdtemp(prefix="althing-kazoo-")
        self.log = open(os.path.join(self.folder, "nodes.log"), "w+")
        ports = free_ports(6)
        members = ",".join(f"{number}=127.0.0.1:{ports[number + 2]}" for number in (1, 2, 3))
        for number in (1, 2, 3):
            data = os.path.join(self.folder, f"node-{number}")
            self.append(Member(self, ["--id", str(number), "--members", members, "--data", data], ports[number - 1]))

    def start(self):
        for member in self:
            member.launch()
        self.wait_until_it_serves()

    def wait_until_it_serves(self):
        running = [member for member in self if member.running]
        while len(running) > 1 and not all(member.serves() for member in running):
            if not all(member.running for member in running):
                self.log.seek(0)
                pytest.exit("a node has ended:\n" + self.log.read()[-4000:])
            time.sleep(0.05)

    def terminate(self):
        for member in self:
            member.stop()
        self.log.close()
        shutil.rmtree(self.folder)


def pytest_configure(config):
    cluster = Cluster()
    config.add_cleanup(cluster.terminate)
    kazoo.testing.harness.get_global_cluster = lambda: cluster
    signal.signal(signal.SIGTERM, signal.default_int_handler)


def pytest_collection_modifyitems(items):
    for item in items:
        name = item.nodeid.split("::", 1)[-1]
        if name in NOT_RUN:
            item.add_marker(pytest.mark.skip(reason=NOT_RUN[name]))
        if name in EXPECTED_FAILURES:
            item.add_marker(pytest.mark.xfail(reason=EXPECTED_FAILURES[name], strict=True))


@pytest.fixture(autouse=True)
def time_limit():
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail(f"no end within {SECONDS_PER_TEST} s"))
    signal.alarm(SECONDS_PER_TEST)
    yield
    signal.alarm(0)
