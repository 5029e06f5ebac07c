import Networking
import Primitives

/// Selects the inbound connections that a rule applies to, either by port number or by their listening socket.
struct InboundScope: Hashable, Sendable {
  enum Kind: Hashable, Sendable {
    case ports([UInt16])
    /// Matches only application listeners, never the node's own.
    case someListeners
    /// Every listener of the network, and so also the node's own.
    case allListeners
  }

  private(set) var kind: Kind
  /// Matches the packet's port or its socket.
  private(set) var match: String
  let exclusions: Exclusions
  private let possiblePorts: PortSet
  private var family: PacketTable.Family = .inet
  private var comment: String = ""
  /// The callers of this host that are exempt, if the scope is for that host's connections. Nil selects those of other hosts.
  private var exemptCallers: [CallerTag]?

  /// Nil without a port.
  init?(ports: [UInt16], _ exclusions: Exclusions) {
    guard !ports.isEmpty else { return nil }
    kind = .ports(ports)
    possiblePorts = PortSet(ports)
    match = "tcp dport \(Rule.set(ports))"
    self.exclusions = exclusions
  }

  /// Selects connections by their listening socket. The kernel looks that up for each SYN, so a port is in scope as soon as it opens.
  ///
  /// - Parameter group: the cgroup whose listeners are selected; nil for every listener of the network.
  init?(listenersOf group: ControlGroup?, at ports: PortSet, _ exclusions: Exclusions) {
    let ports: PortSet = ports.subtracting(PortSet(exclusions.inboundPorts))
    guard !ports.isEmpty else { return nil }
    // Match any socket, transparent or not, since an application's listener may be transparent too.
    let parts = [
      Rule.newConnection, ports == .all ? nil : "tcp dport \(Rule.set(ports))", group?.match ?? "socket transparent <= 1",
    ]
    kind = group == nil ? .allListeners : .someListeners
    possiblePorts = ports
    match = parts.compactMap(\.self).joined(separator: " ")
    self.exclusions = exclusions
  }

  /// The scopes of a host workload. Its declared ports are also matched by number, for packets that have no listener in its
  /// cgroup: on an established connection, after a SYN cookie, or while another program has the port.
  ///
  /// - Parameter addresses: a declared port matches only at these or at a wildcard listener. If nil, it matches at any address.
  static func all(
    of group: ControlGroup?, _ byListener: InboundScope?, declared: [UInt16], at addresses: [IPAddress]?,
    _ exclusions: Exclusions
  ) -> [InboundScope] {
    var scopes: [InboundScope] = []
    if var byNumber = InboundScope(ports: declared, exclusions) {
      for address in addresses ?? [] {
        var atAddress: InboundScope = byNumber
        atAddress.family = address.isV6 ? .ip6 : .ip
        atAddress.match += " \(atAddress.family) daddr \(address)"
        scopes.append(atAddress)
      }
      if addresses != nil {
        byNumber.kind = .someListeners
        byNumber.match += " \(Rule.newConnection) socket wildcard 1"
      }
      scopes.append(byNumber)
    }
    if let byListener { scopes.append(byListener) }
    for index in scopes.indices { scopes[index].comment = group?.ruleComment ?? "" }
    return scopes
  }

  /// The same ports, for the connections of this host's programs.
  func ofLocalCallers(besides exempt: [CallerTag]) -> InboundScope {
    var scope: InboundScope = self
    scope.exemptCallers = exempt
    return scope
  }

  private var origin: String {
    guard let exemptCallers else { return "iif != \"lo\"" }
    return "iif \"lo\" meta priority != { \(exemptCallers.map(\.description).joined(separator: ", ")) }"
  }

  /// Whether the scope can be used in a table of this family. An IPv4 table rejects IPv6 addresses, and vice versa.
  fileprivate func fits(_ family: PacketTable.Family) -> Bool { self.family == .inet || self.family == family }

  /// Given an IPv4 and an IPv6 statement, returns those that fit the scope's address family.
  func fitting(_ pair: [String]) -> [String] { zip(PacketTable.Family.single, pair).filter { fits($0.0) }.map(\.1) }

  private var ports: [UInt16] { if case .ports(let ports) = kind { ports } else { [] } }

  var looksAtSockets: Bool { ports.isEmpty }

  /// Matches the SYNs that may be in these scopes. The port comes first, so that other connections pay for one comparison.
  static func newConnections(of scopes: [InboundScope]) -> String {
    let ports: PortSet = PortSet(ranges: scopes.flatMap(\.possiblePorts.ranges))
    return ports == .all || ports.isEmpty ? Rule.newConnection : "tcp dport \(Rule.set(ports)) \(Rule.newConnection)"
  }

  /// Returns the match expressions for every packet that the rules of these scopes may apply to, including reinjected SYNs.
  ///
  /// For most ports only new connections matter. At a declared port, every packet from another host matches, whatever its
  /// conntrack state: STRICT mode also ends open connections, and the ACK that answers a SYN cookie must reach the node's
  /// listener.
  ///
  /// - Parameter others: further scopes, of which only new connections matter.
  static func packets(of scopes: [InboundScope], and others: [InboundScope] = []) -> [String] {
    let declared = Set(scopes.flatMap(\.ports)).sorted()
    return [newConnections(of: scopes + others)] + (declared.isEmpty ? [] : ["iif != \"lo\" tcp dport \(Rule.set(declared))"])
  }

  /// The rules that apply the statements to this scope's packets, unless their source address is excluded.
  func rules(_ statements: [String], in table: PacketTable.Family = .inet) -> [String] {
    let family = table == .inet ? family : table
    let excluded = exclusions.inbound.compactMap { exclusion -> String? in
      guard case .addresses(let block) = exclusion, family == .inet || block.family == family.rawValue else { return nil }
      return "\(block.family) saddr \(block) accept"
    }
    return (excluded + statements).map { "\(origin) \(match) \($0)\(comment)" }
  }

  /// Applies a statement to new connections that were not redirected to a node. Use it after the capture chain.
  func uncaptured(_ statement: String) -> [String] {
    rules(
      ["socket transparent 0", "meta priority != \(InboundRules.capturedPriority)"].map {
        "\(Rule.newConnection) \($0) \(statement)"
      })
  }

  /// For the prerouting hook. A SYN that reuses a four-tuple finds the socket in TIME-WAIT, which has no owner, and the kernel then
  /// gives it to the listener. TPROXY to the packet's own address ends that socket, and leaves the packet as it is.
  static func endTimeWait(for scopes: [InboundScope]) -> [String] {
    let origins = scopes.filter(\.looksAtSockets).map {
      $0.exemptCallers == nil ? $0 : $0.ofLocalCallers(besides: [.privileged])
    }
    return Set(origins.map(\.origin)).sorted().flatMap { origin in
      ["ip", "ip6"].map { "\(origin) \(Rule.newConnection) fib daddr type local tproxy \($0) to \($0) daddr" }
    }
  }
}

/// The rules that redirect inbound connections to the node's transparent listeners.
///
/// TPROXY in the prerouting hook misses two kinds of connection:
/// - With `bridge-nf-call-iptables`, a bridge runs the hook itself, and the kernel forgets the chosen socket afterwards.
/// - DNAT to a captured port happens only after the TPROXY rule has run.
///
/// So the input hook reinjects the SYN of such a connection through loopback, where TPROXY works. The connection's later
/// packets find its socket by their addresses.
struct InboundRules: Sendable {
  /// Tags the packets that TPROXY has captured. The socket cannot show that, as an application's may be transparent too.
  static let capturedPriority: String = "6d65:7305"

  /// Matches reinjected SYNs, but not the node's transparent connections, which also have a remote source on loopback.
  private static let reinjected =
    "iif \"lo\" ct state untracked meta mark != \(TransparentProxy.mark) fib saddr type != local"

  private let captured: [InboundScope]
  /// The scopes for this host's programs, which TPROXY never misses.
  private let local: [InboundScope]
  /// The scopes that the input hook rejects by socket. They must skip TPROXY, which would substitute the node's socket.
  private let refused: [InboundScope]
  private let tproxy: [String]

  /// - Parameters: `v4` and `v6` are the ports of the node's listeners on loopback.
  init(_ captured: [InboundScope], local: [InboundScope] = [], refusing refused: [InboundScope] = [], v4: UInt16, v6: UInt16) {
    self.captured = captured
    self.local = local
    self.refused = refused.filter(\.looksAtSockets)
    tproxy = Self.tproxy(v4: v4, v6: v6)
  }

  static func tproxy(v4: UInt16, v6: UInt16) -> [String] {
    ["ip to 127.0.0.1:\(v4)", "ip6 to [::1]:\(v6)"].map {
      "fib daddr type local tproxy \($0) meta priority set \(capturedPriority) accept"
    }
  }

  /// - Parameter first: further rules for this hook, which see every packet.
  func prerouting(after first: [String] = []) -> Chain {
    var rules = refused.flatMap { $0.rules(["accept"]) }
    rules += (captured + local).flatMap { $0.rules($0.fitting(tproxy)) }
    rules += captured.flatMap { ofReinjected([$0], $0.fitting(tproxy)) }
    return Chain(
      "inbound", .prerouting, first, only: InboundScope.packets(of: captured, and: local),
      InboundScope.endTimeWait(for: captured + local) + rules)
  }

  /// Output hook rules that drop the reset from port 0 with which the kernel answers the original of a reinjected SYN.
  var output: [String] { captured.isEmpty ? [] : ["tcp sport 0 drop"] }

  /// Catches connections that are about to bypass the node. Those that cannot be reinjected are rejected.
  ///
  /// - Parameter family: `dup` exists only in `ip` and `ip6`.
  func missed(in family: PacketTable.Family, reinjects: Bool) -> Chain {
    // A reused four-tuple finds the node's socket in TIME-WAIT, which is transparent, and is then given to the application's listener.
    // A SYN was missed if its socket is not the node's transparent one, or if DNAT has changed its destination.
    let isMissed = ["socket transparent 0", "ct status dnat"].map { "\(Rule.newConnection) \($0)" }
    // Dropping the original would lose its conntrack entry, which NAT and stateful firewalls need.
    let reinjection = "dup to \(family == .ip6 ? "::1" : "127.0.0.1") device \"lo\" tcp dport set 0 accept"
    let actions = (reinjects ? [reinjection] : []) + [Rule.reset]
    let captured = captured.filter { $0.fits(family) }
    let rules = captured.flatMap { scope in
      let signs: [String] =
        switch scope.kind {
        case .ports: isMissed
        // The scope already matches only the application's sockets, so no further test is needed.
        case .someListeners: [""]
        case .allListeners: [isMissed[0]]
        }
      return scope.rules(actions.flatMap { action in signs.map { "\($0) \(action)" } }, in: family)
    }
    return Chain(
      "missed", .afterFirewall, only: [InboundScope.newConnections(of: captured)],
      rules + ofReinjected(captured, ["socket transparent 0 \(Rule.reset)"]))
  }

  private func ofReinjected(_ scopes: [InboundScope], _ statements: [String]) -> [String] {
    scopes.flatMap { scope in statements.map { "\(Self.reinjected) \(scope.match) \($0)" } }
  }
}
