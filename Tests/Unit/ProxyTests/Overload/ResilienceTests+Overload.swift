import Glibc
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Testing

@testable import Proxy

/// What keeps the node alive when clients take more than there is (slowloris, connection floods, memory).
@Suite("Overload", .serialized) struct OverloadTests {
  static let get = "GET / HTTP/1.1\r\nHost: reviews\r\n\r\n"
  private let source = IPAddress("192.0.2.7")

  private func guardian(
    memory: Int = 1_000, connections: Int = 100, perSource: Int = 100, descriptors: Int = 1_000
  ) -> OverloadManager {
    OverloadManager(
      OverloadLimits(
        memoryBytes: memory, connections: connections, connectionsPerSource: perSource, descriptors: descriptors))
  }

  private func options(_ change: (inout OverloadLimits) -> Void) -> ProxyOptions {
    var options = ProxyOptions()
    change(&options.overload)
    return options
  }

  @Test(arguments: [(0, 0), (849, 0), (850, 1), (949, 1), (950, 2), (979, 2), (980, 3), (5_000, 3)])
  func `memory has four levels`(bytes: Int, level: Int) {
    #expect(guardian().measured(memoryBytes: bytes).rawValue == level)
  }

  @Test func `connections are counted for the node and for each source`() throws {
    let guardian = guardian(connections: 4, perSource: 2)
    let source = try #require(self.source)
    #expect((0..<3).map { _ in guardian.began(from: source) } == [false, false, true])
    #expect(guardian.supply(of: .source(source)).excess == 1)
    #expect((0..<2).map { _ in guardian.began(from: IPAddress("192.0.2.8")) } == [false, true])
    #expect(guardian.supply(of: .connections).excess == 1)
    guardian.ended(from: source)
    #expect(guardian.supply(of: .source(source)).excess == 0 && guardian.supply(of: .connections).excess == 0)
  }

  @Test func `programs of this host have no share of their own`() {
    let guardian = guardian(perSource: 1)
    for _ in 0..<5 { #expect(!guardian.began(from: .loopback)) }
  }

  @Test func `descriptors near the limit are kept for the cluster`() {
    let files = guardian(descriptors: 64).files
    #expect(files.admits(63) && !files.admits(64))
    #expect(files.admits(upstream: 319) && !files.admits(upstream: 320))
  }

  @Test func `the process's own limits are sound`() {
    let limits = OverloadLimits.ofThisProcess()
    #expect(limits.memoryBytes > 64 << 20)
    #expect(limits.connections >= 64 && limits.connectionsPerSource <= max(32, limits.connections))
    #expect(MemoryGauge.residentBytes() > 1 << 20 && MemoryGauge.residentBytes() < limits.memoryBytes)
  }

  @Test(arguments: [(256, 64, 192), (1_024, 352, 768), (65_536, 32_480, 65_024)])
  func `of few descriptors clients get a part that can be served`(files: Int, connections: Int, descriptors: Int) {
    let limits = OverloadLimits(memoryBytes: 1 << 30, files: files)
    #expect(limits.connections == connections && limits.descriptors == descriptors)
    // Each client may need a connection to an application, beside what the node itself has open.
    #expect(2 * limits.connections + OverloadLimits.ownDescriptors <= files)
  }

  @Test func `the limits follow a new limit of open files, except for those that were chosen`() {
    var limits = OverloadLimits(memoryBytes: 1 << 30, files: 65_536)
    #expect(limits.following(files: 256) == OverloadLimits(memoryBytes: 1 << 30, files: 256))
    limits.connections = 100
    let lowered = limits.following(files: 256)
    #expect(lowered.connections == 100 && lowered.descriptors == 192 && lowered.upstreamDescriptors == 224)
  }

  @Test func `idle upstream connections are bounded by what the node can hold, not by a number for each endpoint`() {
    func kept(files: Int, workers: Int) -> Int {
      OverloadLimits(memoryBytes: 1 << 30, files: files).idleUpstreams(workers: workers)
    }
    // A burst of two thousand is kept by any worker of a usual host.
    #expect(kept(files: 524_288, workers: 16) == 8_184 && kept(files: 65_536, workers: 2) == 8_128)
    #expect(kept(files: 1_024, workers: 2) == 96 && kept(files: 1 << 20, workers: 1) == ProxyLimits.idleUpstreams)
  }

  @Test func `a control group is full when what cannot be taken back reaches its limit`() throws {
    func group(max: String, current: Int, _ stat: String) throws -> ControlGroup {
      let path = "/tmp/mesh-group-\(getpid())-\(UInt64.random(in: .min ... .max))"
      mkdir(path, 0o700)
      for (name, text) in [("max", max), ("current", "\(current)\n"), ("stat", stat)] {
        try CertificateFiles.write(Array(text.utf8), to: "\(path)/memory.\(name)")
      }
      return ControlGroup(path)
    }
    let sockets = try group(max: "1000000\n", current: 960_000, "anon 100000\nsock 850000\ninactive_file 10000\n")
    let cached = try group(
      max: "1000000\n", current: 990_000, "inactive_file 500000\nactive_file 300000\nslab_reclaimable 90000\n")
    let endless = try group(max: "max\n", current: 1 << 40, "anon 5\n")
    #expect(MemoryGauge.fullestGroup([sockets]) == 95)
    #expect(MemoryGauge.fullestGroup([cached]) == 10)
    #expect(
      MemoryGauge.fullestGroup([endless]) == 0 && MemoryGauge.fullestGroup([ControlGroup("/tmp/mesh-no-such-group")]) == 0)
    #expect(MemoryGauge.fullestGroup([cached, sockets, endless]) == 95)
    #expect(KernelText.read(sockets.statistics) { $0.number(after: "sock ") } == 850_000)
    #expect(KernelText.read(sockets.statistics) { $0.number(after: "ock ") } == nil)
    #expect(KernelText.read(sockets.statistics) { $0.number(after: " ", inLine: "inactive") } == 10_000)
    #expect(guardian().measured(memoryBytes: 0, groupPercent: 95) == .overloaded)
  }

  @Test func `the bytes in this process's sockets are counted`() async {
    let origin = Origin { origin, _ in origin.awaitPermission() }
    let counted = await blocking {
      let wire = Wire.connect(port: origin.port)
      origin.awaitConnection()
      wire.send([UInt8](repeating: 1, count: 60_000))
      var sockets = SocketMemory()
      return withExtendedLifetime(wire) { sockets.bytes(within: 0, clock: EventLoop.monotonicNow) }
    }
    origin.permit()
    #expect(counted >= 60_000)
  }

  @Test func `without memory requests are answered 503 OM at once, and the node lives on`() async throws {
    let origin = Origin.text("never")
    let mesh = TestMesh(endpoints: [TestMesh.endpoint(origin.port)])
    // A few percent above the limit at which requests are refused, and below the one at which connections are.
    let now = MemoryGauge.residentBytes()
    let options = options { $0.memoryBytes = now / 100 * 104 }
    let (responses, statistics) = try await mesh.run(options) { port in
      (0..<3).map { _ in TestClient(port: port).request(Self.get) }
    }
    for response in responses {
      // The process grows as it runs: beyond the next level connections are closed without an answer.
      guard let response else { continue }
      #expect(response.status == 503 && response.headers.contains { $0.name == "x-envoy-overloaded" })
    }
    #expect(origin.connections == 0)
    #expect(statistics.counters.requests + statistics.counters.connectionsRefused == 3)
  }

  @Test func `when the node is full the client that has been idle longest makes room`() async throws {
    let origin = Origin.text("here")
    let mesh = TestMesh(endpoints: [TestMesh.endpoint(origin.port)])
    let (result, statistics) = try await mesh.run(options { $0.connections = 8 }) { port in
      let first = TestClient(port: port)
      let answered = first.request(Self.get)?.status
      var held: [TestClient] = []
      let others = (0..<30).map { _ -> Int? in
        held.append(TestClient(port: port))
        return held.last?.request(Self.get)?.status
      }
      return (answered, others, first.wire.receive())
    }
    #expect(result.0 == 200)
    #expect(result.1.allSatisfy { $0 == 200 }, "a client that comes is worth more than one that is idle")
    #expect(result.2.isEmpty, "the oldest is closed")
    #expect(statistics.counters.connectionsEvicted > 0)
  }

  @Test func `heads that never end do not keep others out`() async throws {
    let origin = Origin.text("here")
    let mesh = TestMesh(endpoints: [TestMesh.endpoint(origin.port)])
    let (statuses, statistics) = try await mesh.run(options { $0.connections = 8 }) { port in
      let slow = (0..<50).map { _ in Wire.connect(port: port) }
      for wire in slow { wire.send("GET / HTTP/1.1\r\nHost: rev") }
      return (0..<5).map { _ in TestClient(port: port).request(Self.get)?.status }
    }
    #expect(statuses == Array(repeating: 200, count: 5))
    #expect(statistics.counters.connectionsEvicted >= 8)
  }
}
