/// The traits that every object kind must declare. None has a default, so a new kind does not compile until it sets all.
package struct KindTraits: Sendable {
  /// How objects of this kind are charged against the memory budget for compiled configuration.
  enum Cost: Sendable, Equatable {
    /// The compiled size is about the object's own size, which the store's limits already bound.
    case ownSize
    /// The cost multiplies with related objects or Secrets (see `Footprint`). The string describes how, for error messages.
    case product(String)
  }

  /// Whether a team, which is restricted to its own namespaces, may write objects of this kind.
  enum TeamRight: Sendable, Equatable {
    /// A team may write any such object, because they affect nothing outside their namespace.
    case free
    /// A team may write the objects that pass `TeamRules`.
    case confined
    /// A team may not write this kind, because it would allow the action `act`.
    case refused(act: String, hint: String)
    /// A team may not write this kind, because it is cluster-scoped.
    case clusterWide
  }

  /// The traffic that a node denies, in order to fail closed, when an object that restricts access is excluded.
  package enum Closure: Sendable, Equatable {
    case nothing
    /// Inbound calls to the workloads that the object selects.
    case received
    /// Both inbound and outbound calls of the selected workloads.
    case receivedAndSent
    /// The requests of the routes and Gateways that it targets.
    case routes
    /// All calls, because the affected ones cannot be determined.
    case everything
    /// All calls, but only if the object's spec has this field at any depth with one of these values (any value if empty).
    case everythingWith(String, among: Set<String>)
  }

  package struct SafeStart: Sendable {
    /// The calls to deny when the object is excluded from compilation.
    package let closes: Closure
    /// The calls to deny when the object is compiled but its target is excluded.
    package let withoutTarget: Closure
    /// Whether an excluded object's previous version may be served instead. False if it could allow calls that are now denied.
    package let fallsBack: Bool
  }

  /// API versions accepted, the one that is stored first; the schema is the same in all of them (Istio, general rules).
  let versions: [String]
  let cost: Cost
  let team: TeamRight
  /// The cluster or node limits that objects of this kind count against, besides storage and the compile budget.
  let uses: [SharedLimit]
  package let safeStart: SafeStart
  /// Whether the kind is an access control. Such an object is never just dropped for exceeding the compile budget.
  package let isGuard: Bool
}

extension KindTraits.SafeStart {
  /// For kinds that restrict no access, and so are safe to exclude.
  static let harmless = Self(closes: .nothing, withoutTarget: .nothing, fallsBack: true)
  /// For kinds that are safe to omit, but whose previous version might admit too much.
  static let absent = Self(closes: .nothing, withoutTarget: .nothing, fallsBack: false)

  /// If a policy's target Gateway, Service or ServiceEntry is missing, the same calls may take a path that it does not cover.
  static func policy(_ closes: KindTraits.Closure) -> Self { Self(closes: closes, withoutTarget: .everything, fallsBack: true) }
}
