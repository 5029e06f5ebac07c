import Glibc
import Networking
import Primitives
import Proxy
import SnapshotModel
import Synchronization
import Telemetry
import TestSupport
import Testing

/// Opaque connections between two nodes: CONNECT streams on one HTTP/2 connection with both identities.
@Suite("HBONE", .serialized) struct HBONETests {
  private struct Nodes {
    let near: ProxyRuntime
    let far: ProxyRuntime
    let port: UInt16
    let relay: Origin?

    func stop() async {
      await near.stop()
      await far.stop()
    }
  }

  /// Carries connections to a port, and holds their bytes back while it is cut.
  private final class Line: Sendable {
    let isCut = Mutex(false)
    /// The next bytes of the calling node end their connection.
    let breaksOnce = Mutex(false)

    private func carry(_ from: Wire, _ to: Wire, mayBreak: Bool = false) {
      while case let bytes = from.receive(), !bytes.isEmpty {
        if mayBreak, breaksOnce.withLock({ exchange(&$0, with: false) }) { return from.endSending() }
        while isCut.withLock({ $0 }) { poll(nil, 0, 10) }
        guard to.send(bytes) else { return }
      }
    }

    func relay(to port: UInt16) -> Origin {
      Origin { _, near in
        let far = Wire.connect(port: port)
        Origin.thread { self.carry(far, near) }
        self.carry(near, far, mayBreak: true)
      }
    }
  }

  /// The client's node forwards one port to an application behind the server's node.
  private func nodes(_ application: UInt16, asking asked: UInt16? = nil, over line: Line? = nil) async throws -> Nodes {
    let authority = try MeshHopTests.Authority("n1")
    let bundle = try MeshHopTests.bundle(authority)
    let server = MeshHopTests.server(application, try authority.identity("reviews", bundle: bundle))
    let far = try ProxyRuntime(workers: 1, serving: server)
    let meshPort = await far.publish(server).address(of: .meshInbound)?.port ?? 0
    let relay = line?.relay(to: meshPort)
    let route = Endpoint.MeshRoute(
      address: "127.0.0.1", port: relay?.port ?? meshPort, serverName: "\(application).reviews-v1.default.workload.mesh",
      identity: TestMesh.identity("reviews"))
    let endpoint = TestMesh.endpoint(asked ?? application, mesh: route, workload: 1)
    var mesh = TestMesh.database([endpoint])
    mesh.workloads.append(TestMesh.facts("reviews-v1", "default", "reviews", node: "n2"))
    let client = ProxyState(
      snapshot: mesh.snapshot, listeners: [ProxyListener(TestMesh.forward, on: .ip(.loopback, port: 0))],
      identities: ProxyIdentities(["default/client@n1": try authority.identity("client", bundle: bundle)]))
    let near = try ProxyRuntime(workers: 1, serving: client)
    let port = await near.publish(client).address(of: TestMesh.forward)?.port ?? 0
    return Nodes(near: near, far: far, port: port, relay: relay)
  }

  private func label(_ name: String, _ statistics: ProxyStatistics) -> [String] {
    guard let family = statistics.metrics.first(where: { $0.name == "istio_tcp_connections_closed_total" }),
      let at = family.labelNames.firstIndex(of: name)
    else { return [] }
    return family.series.map { $0.labelValues[at] }
  }

  @Test func `connections share one mesh connection, carry both identities, and are counted on both sides`() async throws {
    let origin = Origin.echo()
    let nodes = try await nodes(origin.port)
    let port = nodes.port
    let echoes = await blocking { () -> [Bool] in
      let wires = (0..<10).map { _ in Wire.connect(port: port) }
      let block = (0..<200_000).map { UInt8(truncatingIfNeeded: $0 &* 7) }
      return wires.enumerated().map { index, wire in
        wire.send([UInt8(index)] + block)
        wire.endSending()
        return wire.receive(count: block.count + 2) == [UInt8(index)] + block
      }
    }
    #expect(echoes == Array(repeating: true, count: 10))
    let near = try await nodes.near.statisticsAtRest()
    let far = try await eventually("the server's node to count ten ends") {
      let far = await nodes.far.statistics()
      return MeshTestStatistics.total(far, "istio_tcp_connections_closed_total") < 10 ? nil : far
    }
    #expect(far.counters.connectionsAccepted == 1)
    for statistics in [near, far] {
      #expect(MeshTestStatistics.total(statistics, "istio_tcp_connections_opened_total") == 10)
      #expect(MeshTestStatistics.total(statistics, "istio_tcp_connections_closed_total") == 10)
      #expect(MeshTestStatistics.total(statistics, "istio_tcp_received_bytes_total") == 2_000_010)
      #expect(MeshTestStatistics.total(statistics, "istio_tcp_sent_bytes_total") == 2_000_010)
    }
    #expect(label("reporter", near) == ["source"])
    #expect(label("reporter", far) == ["destination"])
    #expect(label("source_workload", far) == ["client"])
    #expect(label("source_principal", far) == ["spiffe://cluster.local/ns/default/sa/client"])
    #expect(label("destination_workload", far) == ["reviews-v1"])
    #expect(label("connection_security_policy", far) == ["mutual_tls"])
    await nodes.stop()
  }

  @Test func `a server that speaks first and a half-closed client work over the hop`() async throws {
    let origin = Origin { _, wire in
      wire.send("hello\n")
      let said = wire.receiveAll()
      wire.send("you said \(said)")
    }
    let nodes = try await nodes(origin.port)
    let port = nodes.port
    let heard = await blocking { () -> [String] in
      let wire = Wire.connect(port: port)
      let banner = wire.receive(until: "\n")
      wire.send("enough")
      wire.endSending()
      return [banner, wire.receiveAll()]
    }
    #expect(heard == ["hello\n", "you said enough"])
    await nodes.stop()
  }

  @Test func `a half-closed connection gets keepalives on both hosts, so that connection tracking remembers it`() async throws {
    let isWaiting = Mutex(true)
    let origin = Origin { _, wire in
      _ = wire.receiveAll()
      while isWaiting.withLock({ $0 }) { poll(nil, 0, 10) }
      wire.send("late")
    }
    let nodes = try await nodes(origin.port)
    let port = nodes.port
    async let reply = blocking { () -> String in
      let wire = Wire.connect(port: port)
      wire.send("question")
      wire.endSending()
      return wire.receiveAll()
    }
    defer { isWaiting.withLock { $0 = false } }
    // Columns of the kernel's table: 1 and 2 are the addresses, and 5 begins with 02 while the keepalive timer runs.
    for (column, port) in [(1, port), (2, origin.port)] {
      try await eventually("the node probes at port \(port)") {
        text(of: "/proc/net/tcp").split(separator: "\n").map { $0.split(separator: " ") }.contains {
          UInt16($0[column].suffix(4), radix: 16) == port && $0[5].hasPrefix("02")
        }
      }
    }
    isWaiting.withLock { $0 = false }
    #expect(await reply == "late")
    await nodes.stop()
  }

  @Test func `open connections survive a cut that a new one does not, also while they wait for an answer`() async throws {
    let (origin, line) = (Origin.echo(), Line())
    let nodes = try await nodes(origin.port, over: line)
    let (port, relay) = (nodes.port, nodes.relay)
    let heard = await blocking { () -> [String] in
      let (idle, busy) = (Wire.connect(port: port), Wire.connect(port: port))
      let before = [idle.ask("one"), busy.ask("two")]
      #expect(relay?.connections == 1)
      line.isCut.withLock { $0 = true }
      busy.send("three.")
      let during = Wire.connect(port: port).ask("new")
      line.isCut.withLock { $0 = false }
      return before + [during, busy.receive(until: "."), idle.ask("four")]
    }
    #expect(heard == ["one.", "two.", "", "three.", "four."])
    await nodes.stop()
  }

  @Test func `a connection whose mesh connection breaks before the answer is tried again at the only endpoint`() async throws {
    let (origin, line) = (Origin.echo(), Line())
    let nodes = try await nodes(origin.port, over: line)
    let port = nodes.port
    let heard = await blocking { () -> [String] in
      let first = Wire.connect(port: port)
      // After a second round trip nothing of the handshake is under way.
      let before = [first.ask("one"), first.ask("two")]
      line.breaksOnce.withLock { $0 = true }
      return withExtendedLifetime(first) { before + [Wire.connect(port: port).ask("three")] }
    }
    #expect(heard == ["one.", "two.", "three."])
    #expect(nodes.relay?.connections == 2)
    await nodes.stop()
  }

  @Test func `a slow reader holds its sender back across the hop`() async throws {
    let origin = Origin { _, wire in
      let block = [UInt8](repeating: 7, count: 1 << 20)
      for _ in 0..<24 { guard wire.send(block) else { return } }
    }
    let nodes = try await nodes(origin.port)
    let port = nodes.port
    let count = await blocking { () -> Int in
      let wire = Wire.connect(port: port)
      _ = wire.hasBytes(within: 5_000)
      poll(nil, 0, 100)
      return wire.receive(count: 25 << 20).count
    }
    #expect(count == 24 << 20)
    await nodes.stop()
  }

  @Test(arguments: [false, true]) func `all bytes before a reset arrive`(throughNodes: Bool) async throws {
    let play = ResetPlay()
    let nodes = try await nodes(play.origin.port)
    let port = throughNodes ? nodes.port : play.origin.port
    #expect(await blocking { (0..<120).compactMap { play.fault(seed: $0, port: port) } } == [])
    // Each server has answered, so none has failed.
    #expect(!label("response_flags", try await nodes.near.statisticsAtRest()).contains("UR"))
    await nodes.stop()
  }

  @Test func `an application that is away ends the connection, and its address is not lent to others`() async throws {
    let away = try await nodes(closedPort())
    let awayPort = away.port
    #expect(await blocking { Wire.connect(port: awayPort).receiveAll() } == "")
    await away.stop()
    let origin = Origin.echo()
    // The authority names a port of the address that is no port of the workload.
    let foreign = try await nodes(closedPort(), asking: origin.port)
    let port = foreign.port
    let heard = await blocking { () -> String in
      let wire = Wire.connect(port: port)
      wire.send("let me in.")
      return wire.receiveAll()
    }
    #expect(heard == "")
    #expect(origin.connections == 0)
    await foreign.stop()
  }
}

extension Wire {
  fileprivate func ask(_ word: String) -> String {
    send("\(word).")
    return receive(until: ".")
  }
}
