import Glibc
import Nodes
import TestSupport
import Testing

extension ProcessTests {
  /// Applications that know nothing of the mesh.
  @Suite struct Capture {
    /// Why this machine cannot show it; nil where it can.
    static let obstacle: String? = {
      let rules = "table inet probe { chain c { type nat hook output priority -100; meta l4proto tcp redirect to :1; }; }"
      let asRoot = "unshare --net sh -c 'ip link set lo up && nft \"$0\"' '\(rules)'"
      let user = geteuid() == 0 ? asRoot : asRoot.replacing("--net", with: "--net --map-root-user")
      let probe = try? RunningProcess(["/bin/sh", "-c", user])
      return (try? probe?.ended()) == 0 ? nil : "no network namespace with nftables can be made here"
    }()

    @Test(.enabled(if: obstacle == nil, "no network namespace with nftables can be made here"))
    func programsReachServicesByNameAndAreReachedThemselves() throws {
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("ratings", on: "n2", port: 9080)
      // Both listen on one port of one address: each has its own.
      for service in ["reviews", "details"] {
        try cluster.launch(service, on: "n1", port: 9080, options: ["--capture", "private"])
        try cluster.waitUntilServed("/\(service)/0", through: "n2")
      }
      let asked = """
        import json, socket, urllib.request
        body = json.load(urllib.request.urlopen('http://ratings:9080/ratings/0', timeout=20))
        one = socket.getaddrinfo('ratings.default.svc.cluster.local', 9080, type=socket.SOCK_STREAM)
        try: socket.getaddrinfo('nobody.default.svc.cluster.local', 1)
        except socket.gaierror: unknown = 'unknown'
        print('answer', body['id'], len(one), unknown, flush=True)
        import time; time.sleep(600)
        """
      let client = try cluster.launch(
        "client", on: "n1", port: 9999, options: ["--capture", "private"], command: ["python3", "-c", asked])
      try eventually("the program to be answered") { client.output.contains("answer 0 1 unknown") }
      // What it has called, it has called as itself.
      #expect(
        try cluster.metrics("n2").split(separator: "\n").contains {
          $0.hasPrefix("istio_requests_total{reporter=\"destination\"") && $0.contains("source_workload=\"client-v1\"")
        })
    }

    @Test(.enabled(if: obstacle == nil, "no network namespace with nftables can be made here"))
    func callsGoOnAfterTheNodeWasKilled() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      try cluster.run("ratings", on: "n1", port: 9080)
      let loop = """
        import time, urllib.request
        def call():
          try: return urllib.request.urlopen('http://ratings:9080/ratings/0', timeout=60).status
          except Exception as error: return error
        while True:
          print(call(), flush=True)
          time.sleep(0.02)
        """
      let client = try cluster.launch(
        "client", on: "n1", port: 9999, options: ["--capture", "private"], command: ["python3", "-c", loop])
      func answers() -> Int { client.output.split(separator: "\n").count { $0 == "200" } }
      try eventually("the program to be answered") { answers() > 3 }
      try cluster.end("n1")
      try cluster.startAll()
      let before = answers()
      try eventually("the program to be answered again") { answers() > before + 3 }
      #expect(client.isRunning)
    }
  }
}
