import Primitives

/// Finds policies that mistakenly list a Service port, although they match only the port that the workload listens on.
struct ServicePortValues {
  private let key: ObjectKey
  private var values: [(port: UInt16, path: FieldPath, keepsOut: Bool)] = []
  private let isWaived: Bool

  init(_ object: MeshObject) {
    key = object.key
    isWaived = object.isEnforcedElsewhere
    switch object.spec {
    case .authorizationPolicy(let policy):
      for list in policy.valueLists where list.attribute == .port {
        let keepsOut: Bool = policy.keepsOut(by: list)
        values += list.values.enumerated().compactMap { index, text in UInt16(text).map { ($0, list.path[index], keepsOut) } }
      }
    case .peerAuthentication(let policy):
      values = policy.ports.keys.sorted().map { ($0, FieldPath.spec / "portLevelMtls" / "\($0)", policy.ports[$0] == .strict) }
    default: break
    }
  }

  var isEmpty: Bool { values.isEmpty }

  func gaps(at ports: [GuardedPort]) -> [GuardGap] {
    let seen = Set(ports.map(\.number))
    let written = Set(values.map(\.port))
    let byServicePort: [UInt16: GuardedPort] = Dictionary(ports.map { ($0.servicePort, $0) }) { first, _ in first }
    let found: [GuardGap] = values.compactMap { value in
      // Do not warn if the policy lists both the Service port and the workload port.
      guard !seen.contains(value.port), let port = byServicePort[value.port], !written.contains(port.number) else { return nil }
      return GuardGap(
        .remark, of: key, code: Finding.Code.neverMatches, at: value.path,
        "\(value.port) never matches: it is the port that callers of \(port.owner) use, and policies see the one that it listens on",
        hint: "write \(port.number)", isRefused: value.keepsOut && !isWaived)
    }
    let refusalsFirst: [GuardGap] = found.filter(\.finding.sparesStored) + found.filter { !$0.finding.sparesStored }
    return Array(refusalsFirst.prefix(ConfigLimits.unmatchableValuesMax))
  }
}
