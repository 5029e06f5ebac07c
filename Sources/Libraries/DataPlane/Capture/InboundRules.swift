import Networking

/// Leads connections from other hosts to the node's transparent listeners.
///
/// TPROXY in the prerouting hook misses two kinds. With `bridge-nf-call-iptables` a bridge runs that hook itself, and the kernel forgets
/// the chosen socket afterwards. And DNAT to a captured port comes later. So the input hook reinjects the SYN of these through
/// loopback, where TPROXY works; the connection's further packets find its socket by their addresses.
struct InboundRules: Sendable {
  struct Ports: Sendable {
    let numbers: [UInt16]
    let exclusions: Exclusions
  }

  /// The node's transparent connections to applications have a foreign source on loopback, too.
  private static let reinjected =
    "iif \"lo\" ct state untracked meta mark != \(TransparentProxy.mark) fib saddr type != local"

  private let captured: [Ports]
  private let tproxy: [String]

  /// - Parameters: `v4` and `v6` are the ports of the node's listeners on loopback.
  init(_ captured: [Ports], v4: UInt16, v6: UInt16) {
    self.captured = captured.filter { !$0.numbers.isEmpty }
    tproxy = Self.tproxy(v4: v4, v6: v6)
  }

  static func tproxy(v4: UInt16, v6: UInt16) -> [String] {
    ["ip to 127.0.0.1:\(v4)", "ip6 to [::1]:\(v6)"].map { "fib daddr type local tproxy \($0) accept" }
  }

  var prerouting: Chain {
    Chain(
      "inbound", .prerouting, captured.flatMap { Rule.inbound(to: $0.numbers, $0.exclusions, tproxy) } + ofReinjected(tproxy))
  }

  /// For the output hook: the kernel answers the original of a reinjected SYN with a reset from port 0.
  var output: [String] { captured.isEmpty ? [] : ["tcp sport 0 drop"] }

  /// For connections that are about to reach an application past the node. Those that cannot be reinjected are refused.
  ///
  /// - Parameter family: `dup` exists only in `ip` and `ip6`.
  func missed(in family: PacketTable.Family, reinjects: Bool) -> Chain {
    // A reused four-tuple finds the node's socket in TIME-WAIT, which is transparent, and is then given to the application's listener.
    let isMissed = ["socket transparent 0", "ct status dnat"].map { "\(Rule.newConnection) \($0)" }
    // Dropping the original would lose its conntrack entry, which NAT and stateful firewalls need.
    let reinjection = "dup to \(family == .ip6 ? "::1" : "127.0.0.1") device \"lo\" tcp dport set 0"
    let statements = ((reinjects ? [reinjection] : []) + [Rule.reset]).flatMap { action in isMissed.map { "\($0) \(action)" } }
    let rules = captured.flatMap { Rule.inbound(to: $0.numbers, $0.exclusions, statements, in: family) }
    return Chain("missed", .afterFirewall, rules + ofReinjected(["socket transparent 0 \(Rule.reset)"]))
  }

  private func ofReinjected(_ statements: [String]) -> [String] {
    guard !captured.isEmpty else { return [] }
    let ports = Rule.set(captured.flatMap(\.numbers))
    return statements.map { "\(Self.reinjected) tcp dport \(ports) \($0)" }
  }
}
