import Glibc
import Networking
import NodeSetup
import Primitives

/// Checks of this host's ports, and of connectivity to other nodes.
enum NetworkChecks {
  struct Peer {
    var name: String
    var address: String
  }

  /// Checks that a stopped node's ports are free.
  static func freePorts(_ ports: MeshPorts, at ip: IPAddress) -> [CheckResult] {
    let numbers = [ports.mesh, ports.link, ports.metrics, ports.health]
    var errors: [SystemError] = []
    for port in numbers {
      do throws(SystemError) {
        try Listener.checkAvailable(.ip(ip, port: port))
        if port == ports.link { _ = try DatagramSocket(boundTo: .ip(ip, port: port)) }
      } catch { errors.append(error) }
    }
    let why = "the node cannot start"
    if errors.contains(where: { $0.code == EADDRNOTAVAIL }) {
      return [.error(.ports, "\(ip) is no address of this host", why: why, fix: "correct the cluster file, or use --node NAME")]
    }
    if errors.isEmpty { return [.ok(.ports, "\(numbers.map(String.init).joined(separator: ", ")) are free on \(ip)")] }
    return errors.map {
      .error(.ports, "\($0)", why: why, fix: "end the program that has the port (ss -tulpn), or set ports in the cluster file")
    }
  }

  static func lookup(of name: String) -> CheckResult {
    do {
      return .ok(.dns, "\(name) resolves to \(try IPAddress.lookUp(name).map { "\($0)" }.joined(separator: ", "))")
    } catch {
      return .error(
        .dns, "\(error)", why: "it cannot be called by name",
        fix: "check the name and the servers in /etc/resolv.conf; names of the mesh resolve only in captured workloads")
    }
  }

  /// Checks that each peer accepts connections and full-size packets.
  ///
  /// - Parameter severity: the outcome to report for a peer that fails.
  static func reachability(of peers: [Peer], _ ports: MeshPorts, severity: CheckResult.Outcome) -> [CheckResult] {
    let hasProfile = (ports.mesh, ports.link) == (MeshPorts().mesh, MeshPorts().link)
    let withUFW = hasProfile ? "; with ufw: ufw allow mesh-node; ufw allow out mesh-node" : ""
    return stride(from: 0, to: peers.count, by: CheckLimits.peersAtOnce).flatMap { start -> [CheckResult] in
      let batch = peers[start...].prefix(CheckLimits.peersAtOnce)
      let attempts = batch.map { peer in
        [ports.mesh, ports.link].compactMap { SocketAddress(endpoint: peer.address, port: $0) }.map(ConnectionAttempt.init)
      }
      let deadline = ContinuousClock.now + CheckLimits.connectTimeout
      let failures = attempts.map { $0.compactMap { $0.finish(by: deadline) }.first }
      let reached = zip(batch, failures).compactMap { $1 == nil ? SocketAddress(endpoint: $0.address, port: ports.link) : nil }
      let losing = PacketSizeProbe.losing(among: reached, within: CheckLimits.connectTimeout)
      return zip(batch, failures).map { peer, failure in
        if losing.contains(where: { $0 == SocketAddress(endpoint: peer.address, port: ports.link) }) {
          return CheckResult(
            area: .peers, outcome: severity,
            finding: "\(peer.name) at \(peer.address) accepts connections, but large packets to it are lost",
            consequence: "longer requests, responses and changes hang",
            remedy: "lower the MTU of both hosts to that of the path, or let ICMP pass between them")
        }
        guard let failure else {
          return .ok(.peers, "\(peer.name) at \(peer.address) accepts TCP on \(ports.mesh) and \(ports.link)")
        }
        return CheckResult(
          area: .peers, outcome: severity, finding: "\(peer.name): \(failure)",
          consequence: "calls and changes do not reach that node",
          remedy: "start it, or open TCP \(ports.mesh), TCP \(ports.link) and UDP \(ports.link) between the hosts\(withUFW)")
      }
    }
  }
}
