import Networking
import Primitives
import Testing

@testable import Capture

@Suite struct PortFindingsTests {
  private static let node: IPAddress = .v4(0xC000_020C)

  /// - Parameter passes: whether the firewall lets another node connect to a port; nil without another node.
  private func findings(
    _ listeners: [String], declared: [UInt16] = [], at address: IPAddress = Self.node, isRunning: Bool = true,
    passes: ((UInt16) -> Bool)?
  ) throws -> PortFindings {
    let places = PortFindings.places(
      of: try listeners.map { try SocketAddress(parsing: $0) }, declared: declared, at: address, nodeAddress: Self.node)
    return PortFindings(of: places, isRunning: isRunning) { places in
      places.map { place in
        var exposure = PortExposure()
        exposure.isLocal = place.ip?.isLoopback == true
        guard place.ip == Self.node, let port = place.port, let passes else { return exposure }
        exposure.isTriedByAllNodes = true
        exposure.isOpenToSomeNode = passes(port)
        exposure.closedToNodes = passes(port) ? [] : ["h1"]
        return exposure
      }
    }
  }

  /// Which of these ports refuse a workload of another host, and which refuse a replica too.
  private func closed(_ found: PortFindings, among ports: [UInt16] = [80, 81, 82]) -> [[UInt16]] {
    let all = PrivatePortLabel.all(in: found.labels)
    return [all, all.filter { !$0.admitsReplicas }].map { labels in
      ports.filter { port in labels.contains { $0.ports.contains(port) } }
    }
  }

  @Test(arguments: [[80], [81], []] as [[UInt16]])
  func `a closed port is private and an open one is not, whether declared or not`(declared: [UInt16]) throws {
    let found = try findings(["0.0.0.0:80", "[::]:81", "127.0.0.1:82"], declared: declared) { $0 != 81 }
    #expect(closed(found) == [[81], [81]])
    #expect(found.notes.count == 1 && found.notes[0].hasPrefix("port 81 is closed to the other nodes"))
  }

  @Test func `later ports are private, except to replicas, behind a firewall that closes unused ports`() throws {
    #expect(closed(try findings(["0.0.0.0:80", "0.0.0.0:81"]) { $0 == 80 }) == [[81, 82], [81]])
  }

  @Test func `of a stopped unit, only the declared ports can be open`() throws {
    #expect(closed(try findings([], declared: [80, 81], isRunning: false) { $0 != 81 }) == [[81, 82], [81]])
  }

  @Test func `what no other node has tried is private, but not to this host's containers`() throws {
    let alone = try findings(["0.0.0.0:80"], declared: [80], passes: nil)
    #expect(alone.labels == [PrivatePortLabel.othersKey: "containers"])
    let apart = try findings(["10.0.0.2:80", "0.0.0.0:81"], declared: [80], at: .v4(0x0A00_0002)) { _ in true }
    #expect(closed(apart) == [[80, 82], []])
  }

  @Test func `a declared port on loopback is private, unless the unit listens for other hosts too`() throws {
    let found = try findings(["127.0.0.1:80", "0.0.0.0:81"], declared: [80, 81], at: .loopback) { _ in true }
    #expect(closed(found) == [[80], [80]])
  }

  @Test func `no closed port opens for lack of labels`() throws {
    let ports: [UInt16] = Array(100..<200)
    let found = try findings(ports.map { "0.0.0.0:\($0)" } + ["0.0.0.0:900"]) { !ports.contains($0) }
    #expect(closed(found, among: ports + [900])[0] == ports && found.labels.count == PortFindings.labelsMax + 1)
  }
}
