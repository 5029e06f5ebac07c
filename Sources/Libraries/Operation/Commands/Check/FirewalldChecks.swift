import AdminProtocol
import Capture
import Networking
import NodeSetup
import Primitives

/// Asks firewalld whether it admits the node's ports, which no connection from this host can try.
struct FirewalldChecks {
  private typealias Port = (number: UInt16, transport: FirewalldZone.Transport)

  private let zones: [FirewalldZone]
  /// The zones that apply after a reload or a reboot.
  private let permanentZones: [FirewalldZone]
  private let defaultZone: String

  private static let services: [UInt16: [String]] = [80: ["http"], 443: ["https"]]

  /// nil where firewalld does not run, or does not answer this user.
  init?() {
    guard let listing = try? ChildProcess.output(of: ["firewall-cmd", "--list-all-zones"]),
      let permanent = try? ChildProcess.output(of: ["firewall-cmd", "--permanent", "--list-all-zones"]),
      let name = try? ChildProcess.output(of: ["firewall-cmd", "--get-default-zone"])
    else { return nil }
    zones = FirewalldZone.all(in: listing)
    permanentZones = FirewalldZone.all(in: permanent)
    defaultZone = String(name.prefix { !$0.isWhitespace })
  }

  func ofNode(at address: IPAddress, _ ports: MeshPorts) -> CheckResult {
    let needed: [Port] = [(ports.mesh, .tcp), (ports.link, .tcp), (ports.link, .udp)]
    return warning(about: needed, in: [zone(of: address)], why: "other nodes do not reach this one")
      ?? .ok(.firewall, "firewalld admits the ports between nodes")
  }

  func ofGateways(_ listeners: [ListenerInfo], ofNodeAt nodeAddress: IPAddress) -> [CheckResult] {
    listeners.filter { ["gateway", "gateway-udp"].contains($0.kind) }.compactMap { listener in
      guard let address = try? SocketAddress(parsing: listener.address), let port = address.port, let ip = address.ip,
        !ip.isLoopback
      else { return nil }
      let names =
        ip.isUnspecified ? [zone(of: nodeAddress)] + zones.filter { !$0.interfaces.isEmpty }.map(\.name) : [zone(of: ip)]
      return warning(
        about: [(port, listener.kind == "gateway" ? .tcp : .udp)], in: names, why: "clients do not reach the gateway there")
    }
  }

  /// The remedy lists ports, since a zone using the package's firewalld service would break when the package is removed.
  ///
  /// - Parameter names: the zones of which one has to admit the ports; the remedy is for the first.
  private func warning(about ports: [Port], in names: [String], why: String) -> CheckResult? {
    func closed(in all: [FirewalldZone]) -> [String] {
      let candidates = all.filter { names.contains($0.name) || $0.hasSources }
      return ports.filter { port, transport in
        !candidates.contains { $0.admits(port, transport, services: transport == .tcp ? Self.services[port] ?? [] : []) }
      }.map { "\($0.number)/\($0.transport)" }
    }
    let closedNow = closed(in: zones)
    let closesOnlyLater: Bool = closedNow.isEmpty
    let found = closesOnlyLater ? closed(in: permanentZones) : closedNow
    guard !found.isEmpty else { return nil }
    let command = "firewall-cmd --zone=\(names[0]) \(found.map { "--add-port=\($0)" }.joined(separator: " "))"
    let when = closesOnlyLater ? " at its next reload or start" : ""
    let fix = closesOnlyLater ? "\(command) --permanent" : "\(command) && \(command) --permanent"
    return .warning(
      .firewall, "firewalld closes \(found.joined(separator: ", ")) in the zone \(names[0])\(when)", why: why, fix: fix)
  }

  private func zone(of address: IPAddress) -> String {
    let interface = ((try? RouteSocket().interfaces()) ?? []).first {
      $0.addresses.contains { $0.block.address == address.bytes }
    }
    return zones.first { $0.interfaces.contains(interface?.name ?? "") }?.name ?? defaultZone
  }
}
