import Primitives
import SnapshotModel

/// Finds the non-HTTP ports among those selected by an access control that can evaluate only HTTP requests.
struct UnjudgedProtocols {
  /// What happens to the non-HTTP connections and datagrams on one port. If rules disagree, the later case wins.
  private enum Fate: Comparable {
    case unselected
    /// Non-HTTP traffic passes unchecked, but the access control only targets certain requests, such as those for a path.
    case beside
    /// Non-HTTP traffic passes unchecked, although the access control is meant to cover all traffic.
    case unjudged
    case closed
  }

  private let object: MeshObject
  /// The phrase that names the check in messages, such as `its authorizer`.
  private let subject: String
  private let remedy: String
  private let fate: (GuardedPort) -> Fate
  /// The matches of an inbound-only filter, which applies to nothing unless one of them fits a port.
  private var inboundMatches: [FilterBinding.Match] = []

  /// Returns nil for an access control that also checks TCP connections, or that checks nothing.
  init?(_ object: MeshObject, _ targets: PolicyTargets) {
    self.object = object
    let policyRemedy: String =
      "protect such ports with an ALLOW or DENY policy, and then add the annotation \(UnenforcedGuard.waiver): \"true\""
    switch object.spec {
    case .authorizationPolicy(let policy):
      guard policy.action == .custom, case .http? = targets.mesh?.authorizers[policy.provider ?? ""]?.form else { return nil }
      subject = "its authorizer"
      remedy = "use an envoyExtAuthzGrpc provider, or give each rule the ports that it is for"
      fate = { port in policy.rules.map { Self.fate(of: port, under: $0, policy.target) }.max() ?? .unselected }
    case .requestAuthentication(let policy):
      let isRequired: Bool = policy.rules.contains(where: \.isRequired)
      subject = "a RequestAuthentication"
      remedy = policyRemedy
      fate = { port in
        if isRequired { return port.isOpaque ? .unjudged : .beside }
        return port.isOpaque ? .beside : .unselected
      }
    case .proxyExtension(let plugin):
      guard !plugin.binding.filter.isNetwork, [.authentication, .authorization].contains(plugin.phase) else { return nil }
      subject = "the plug-in"
      remedy = "give match the ports that it is for, or \(policyRemedy)"
      fate = { Self.fate(of: $0, under: plugin.binding.matches) }
      if plugin.binding.matches.allSatisfy({ $0.side == .server }) { inboundMatches = plugin.binding.matches }
    case .envoyFilter(let filter):
      let matches: [FilterBinding.Match] = filter.patches.compactMap(\.guardedTraffic)
      if matches.isEmpty { return nil }
      subject = "its HTTP filter"
      remedy = "give match the port that it is for, or \(policyRemedy)"
      fate = { Self.fate(of: $0, under: matches) }
      if matches.allSatisfy({ $0.side != nil }) { inboundMatches = matches }
    default: return nil
    }
  }

  /// The fate under one rule of a CUSTOM policy whose authorizer speaks HTTP.
  private static func fate(of port: GuardedPort, under rule: AuthorizationPolicy.Rule, _ target: PolicyTarget) -> Fate {
    guard rule.selects(port: port.number) else { return .unselected }
    if rule.isForWholePorts { return .closed }
    guard rule.coversConnections else { return .beside }
    return port.traffic == .undeclared && target.isChosen ? .closed : .unjudged
  }

  /// Only opaque TCP ports bypass a filter. On ports that may carry HTTP, filters close non-HTTP connections.
  private static func fate(of port: GuardedPort, under matches: [FilterBinding.Match]) -> Fate {
    (matches.isEmpty || matches.contains(where: port.fits)) && port.isOpaque ? .unjudged : .unselected
  }

  private func inboundMatchesFitAny(of ports: [GuardedPort]) -> Bool {
    ports.contains { port in inboundMatches.contains(where: port.fits) }
  }

  /// Reports the selected ports on which non-HTTP traffic is closed or passes unchecked, or that a filter fits no port at all.
  func gaps(at ports: [GuardedPort]) -> [GuardGap] {
    if !inboundMatches.isEmpty, let all = Self.words(ports), !inboundMatchesFitAny(of: ports) {
      return [
        GuardGap(
          .unattached, of: object.key, code: Code.noMatchingWorkloads, at: .spec,
          "it selects nothing: its match fits none of \(all)",
          hint: "write the port that the workload listens on, and its context")
      ]
    }
    let portsByFate: [Fate: [GuardedPort]] = Dictionary(grouping: ports.filter { $0.traffic != .requests }, by: fate)
    /// Lists the ports with a fate: either those that never carry HTTP (`opaque`), or those whose protocol is undeclared.
    func found(_ fate: Fate, opaque: Bool) -> String? { Self.words(portsByFate[fate]?.filter { $0.isOpaque == opaque } ?? []) }
    var gaps: [GuardGap] = []
    func add(
      _ effect: GuardGap.Effect, _ reason: String, hint: String?, _ severity: Finding.Severity = .warning,
      isRefused: Bool = false
    ) {
      gaps.append(
        GuardGap(
          effect, of: object.key, code: Finding.Code.unjudgedProtocol, at: .spec, "\(subject) judges only HTTP, \(reason)",
          hint: hint, severity: severity, isRefused: isRefused))
    }
    if let closed = found(.closed, opaque: true) { add(.remark, "so the policy closes \(closed)", hint: nil) }
    if object.isEnforcedElsewhere { return gaps }
    if let open = found(.unjudged, opaque: true) {
      add(.open, "so traffic to \(open) passes unchecked", hint: remedy)
    } else if let beside = found(.beside, opaque: true) {
      if ports.allSatisfy(\.isOpaque) {
        // A RequestAuthentication that requires no token keeps nobody out.
        add(
          .unattached, "and the policy selects only \(beside)", hint: "use an ALLOW or DENY policy",
          isRefused: object.key.kind == .authorizationPolicy)
      } else if object.key.kind == .authorizationPolicy {
        add(.remark, "so its rules do not apply to \(beside)", hint: nil, .info)
      }
    }
    let declare: String = "name the port of the Service http or tcp"
    if let open = found(.unjudged, opaque: false) {
      add(.remark, "so connections to \(open) pass unchecked if they carry something else", hint: "\(declare), or \(remedy)")
    } else if let beside = found(.beside, opaque: false) {
      add(.remark, "so connections to \(beside) pass unchecked if they carry something else", hint: declare, .info)
    }
    return gaps
  }

  /// Lists the ports for a message; nil if there are none.
  private static func words(_ ports: [GuardedPort]) -> String? {
    let all: [String] = ports.map(\.words).removingRepeats()
    return all.isEmpty ? nil : all.listed(atMost: ConfigLimits.namedPortsMax)
  }
}

extension GuardedPort {
  /// Gateways count as clients when matching a filter's traffic direction.
  fileprivate func fits(_ match: FilterBinding.Match) -> Bool {
    let fitsSide: Bool = match.side == nil || (match.side == .client) == isOfGateway
    return fitsSide && (match.ports.isEmpty || match.ports.contains(number))
  }
}

extension ConfigLimits {
  /// The most ports listed in one finding, since a mesh-wide policy can select thousands.
  fileprivate static let namedPortsMax: Int = 4
}

extension EnvoyFilter.Patch {
  /// The traffic matched by a patch that inserts an authorizer, or code that identifies itself as one.
  fileprivate var guardedTraffic: FilterBinding.Match? {
    let addsActiveFilter: Bool = applyTo == .httpFilter && addsFilter && !isDisabled && proxy?.mismatch == nil
    guard addsActiveFilter, [.any, .inbound, .gateway].contains(match.context) else { return nil }
    let checksAccess: Bool = effects[InsertedAuthorizer.self] != nil || [.authentication, .authorization].contains(filterClass)
    guard checksAccess else { return nil }
    let side: FilterBinding.Side? =
      switch match.context {
      case .any: nil
      case .inbound: .server
      default: .client
      }
    return FilterBinding.Match(side: side, ports: match.listener.ports.map { UInt16(clamping: $0) })
  }
}
