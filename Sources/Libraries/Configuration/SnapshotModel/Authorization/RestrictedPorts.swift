import Primitives

extension AccessPolicies {
  /// The ports at which a stranger, who calls in plaintext and without an identity, may be refused.
  public var restrictedPorts: PortSet {
    guard !isEmpty else { return .empty }
    // An application trusts the headers in which a token's claims arrive, so only the node may write them.
    if tokens.contains(where: { $0.isRequired || $0.payloadField != nil || !$0.claimFields.isEmpty }) { return .all }
    return mutualTLS.ports.union(requests.restrictedPorts).union(connections.restrictedPorts)
  }
}

extension MutualTLSRequirement {
  /// The ports that require mutual TLS.
  public var ports: PortSet { isStrict ? PortSet.all.subtracting(PortSet(exceptions)) : PortSet(exceptions) }
}

extension AuthorizationPolicies {
  fileprivate var restrictedPorts: PortSet {
    guard !isEmpty else { return .empty }
    let refusing = ([deny].compactMap(\.self) + external.map(\.rules)).map(\.strangers.some)
    let notAdmitting = ([allow].compactMap(\.self) + allowAtServices).map { PortSet.all.subtracting($0.strangers.every) }
    return (refusing + notAdmitting).reduce(.empty) { $0.union($1) }
  }
}

/// The ports at which rules match some call of a stranger, and those at which they match every one.
struct StrangerMatch: Sendable {
  let some: PortSet
  let every: PortSet

  private static let always: StrangerMatch = StrangerMatch(at: .all)
  private static let never: StrangerMatch = StrangerMatch(at: .empty)

  init(_ rules: [AuthorizationRule]) {
    self = Self.any(rules) { rule in
      let sources = rule.sources.isEmpty ? .always : Self.any(rule.sources, Self.all)
      if sources.some.isEmpty { return .never }
      return sources.and(rule.operations.isEmpty ? .always : Self.any(rule.operations, Self.all)).and(Self.all(rule.conditions))
    }
  }

  private init(some: PortSet, every: PortSet) {
    self.some = some
    self.every = every
  }

  private init(at ports: PortSet) { self.init(some: ports, every: ports) }

  private init(_ test: AttributeTest) {
    func ports(_ values: [ValueMatch]) -> PortSet {
      PortSet(ranges: values.compactMap { if case .ports(let range) = $0 { range } else { nil } })
    }
    func isEveryAddress(_ value: ValueMatch) -> Bool { if case .block(let block) = value { block.bits == 0 } else { false } }
    switch test.attribute {
    case .destinationPort: self.init(at: (test.any.isEmpty ? .all : ports(test.any)).subtracting(ports(test.none)))
    case .principal, .trustDomain, .namespace, .serviceAccount: self = test.any.isEmpty ? .always : .never
    default: self.init(some: .all, every: test.none.isEmpty && test.any.contains(where: isEveryAddress) ? .all : .empty)
    }
  }

  private func and(_ other: StrangerMatch) -> StrangerMatch {
    StrangerMatch(some: some.intersection(other.some), every: every.intersection(other.every))
  }

  private static func all(_ tests: [AttributeTest]) -> StrangerMatch {
    guard let first = tests.first else { return .always }
    return tests.dropFirst().reduce(StrangerMatch(first)) { $0.and(StrangerMatch($1)) }
  }

  private static func any<Item>(_ items: [Item], _ match: (Item) -> StrangerMatch) -> StrangerMatch {
    let matches = items.map(match).filter { !$0.some.isEmpty }
    guard matches.count > 1 else { return matches.first ?? .never }
    return StrangerMatch(
      some: PortSet(ranges: matches.flatMap(\.some.ranges)), every: PortSet(ranges: matches.flatMap(\.every.ranges)))
  }
}

extension MeshSnapshot {
  public func restriction(of workload: LocalWorkload) -> Restriction {
    let ports = workload.accessByService.values.reduce(workload.access.restrictedPorts) { $0.union($1.restrictedPorts) }
    return Restriction(ports: ports, isRegistryOnly: outbound[workload.outbound].fallback == .blackHole)
  }
}
