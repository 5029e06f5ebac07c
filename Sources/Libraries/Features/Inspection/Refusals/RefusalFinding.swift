import Primitives
import Telemetry

/// The calls to one service that the mesh has refused for one reason in the last minute.
struct RefusalFinding {
  let service: RefusedCall.Party
  let reason: RefusedCall.Reason
  /// Sorted by caller.
  let refusals: [RecentRefusal]

  /// Groups refusals into findings, most severe first. The order is otherwise independent of the counts.
  static func all(in refusals: [RecentRefusal]) -> [RefusalFinding] {
    let groups = Dictionary(grouping: refusals.filter { $0.lastMinute > 0 }) {
      RefusedCall(from: .other, to: $0.call.service, $0.call.reason)
    }
    return groups.map { key, refusals in
      RefusalFinding(
        service: key.service, reason: key.reason, refusals: refusals.sorted { $0.call.caller.id < $1.call.caller.id })
    }.sorted { a, b in
      a.level != b.level ? a.level > b.level : (a.service.id, a.reason.rawValue) < (b.service.id, b.reason.rawValue)
    }
  }

  var level: HealthLevel { refusals.map(Self.level).max() ?? .atRisk }
  /// Milliseconds since the refusals began.
  var age: UInt64 { refusals.map(\.sinceFirst).max() ?? 0 }

  /// Rate limits and gateways turn clients away as a matter of course.
  static func level(of refusal: RecentRefusal) -> HealthLevel {
    let isExpected = refusal.call.reason == .rateLimited || refusal.isOfStrangers
    return isExpected || refusal.lastMinute < HealthRules.failuresMin ? .atRisk : .failing
  }

  private var detail: String { refusals.min { $0.sinceLast < $1.sinceLast }?.detail ?? "" }
  /// Whether no ALLOW rule matched. The detail has Envoy's format, as in access logs.
  private var lacksAllowRule: Bool { detail.hasSuffix("[none]") }

  var sentence: String {
    let callers = MeshHealth.list(refusals.map { $0.call.caller == .unknown ? "clients" : name($0.call.caller) })
    let calls = service == .unknown ? "calls from \(callers)" : "calls from \(callers) to \(service.name)"
    return switch reason {
    case .denied: lacksAllowRule ? "No ALLOW rule admits \(calls)\(command)" : "A policy denies \(calls) (\(detail))"
    case .invalidToken: "A RequestAuthentication refuses the tokens of \(calls) (\(detail))"
    case .mutualTLSRequired:
      "STRICT mutual TLS refuses plaintext \(calls); bring the callers into the mesh, or make the port PERMISSIVE"
    case .noRoute: "No route matches \(calls)"
    case .registryOnly: "REGISTRY_ONLY blocks \(calls); a ServiceEntry admits them"
    case .protocolError: "The mesh refuses \(calls) as invalid HTTP (\(detail))"
    case .flood: "The mesh ends connections with \(calls) as a flood (\(detail))"
    case .rateLimited: "A rate limit refuses \(calls)"
    case .filterDenied: "A filter refuses \(calls) (\(detail))"
    case .filterFailed: "A failing filter or authorizer refuses \(calls) (\(detail))"
    default: "The mesh refuses \(calls) (\(reason.rawValue))"
    }
  }

  /// Nil if the message already includes a remedy.
  var remedy: String? {
    switch reason {
    case .mutualTLSRequired, .registryOnly: nil
    case .denied: lacksAllowRule && !command.isEmpty ? nil : "if they are wanted, change the policy"
    case .invalidToken: "renew the tokens, or correct the RequestAuthentication"
    case .noRoute: "if they are wanted, add a route"
    case .protocolError: "repair the caller, or declare the port as TCP"
    case .flood: "if they are wanted, let the caller reset fewer streams and send fewer control frames"
    case .rateLimited: "if they are wanted, raise the limit"
    case .filterFailed: "start the authorizer, or correct the filter"
    default: "mesh-node explain --latest shows a refused call"
    }
  }

  /// The suggested command; empty if a caller has no identity.
  private var command: String {
    let callers = refusals.map(\.call.caller)
    guard service.isInMesh, callers.allSatisfy(\.isInMesh), callers.count <= 4 else { return "" }
    let namespace = service.namespace == "default" ? "" : " -n \(service.namespace)"
    return "; to admit them: mesh-node policy allow \(callers.map(name).joined(separator: " ")) \(service.name)\(namespace)"
  }

  private func name(_ caller: RefusedCall.Party) -> String { caller.namespace == service.namespace ? caller.name : caller.id }
}

extension RecentRefusal {
  var isOfStrangers: Bool { call.caller == .unknown && call.reason != .filterFailed }
}
