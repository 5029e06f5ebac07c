/// What a kind owes to the rest of the mesh. No duty has a default, so a new kind does not compile until it answers each.
package struct KindDuties: Sendable {
  /// What its objects take of the compile budget.
  enum Cost: Sendable, Equatable {
    /// About their own size, which the limits of the store bound.
    case ownSize
    /// They are joined with other objects, or Secrets are parsed for them. `Footprint` counts it, and refusals name these factors.
    case product(String)
  }

  /// What a team may write.
  enum TeamRight: Sendable, Equatable {
    /// All: such objects reach nothing outside their namespace.
    case free
    /// What passes `TeamRules`.
    case confined
    /// Nothing, since it would let the team do this.
    case refused(act: String, hint: String)
    /// Nothing, since the objects are in no namespace.
    case clusterWide
  }

  /// The calls that a node refuses, because a restriction is missing.
  package enum Closure: Sendable, Equatable {
    case nothing
    /// Those to the workloads that the object selects.
    case received
    /// Their own calls, too.
    case receivedAndSent
    /// The requests of the routes and Gateways that it targets.
    case routes
    /// It cannot be told which.
    case everything
    /// The same where its spec has this member at any depth, with one of these values or, without values, at all.
    case everythingWith(String, among: Set<String>)
  }

  package struct SafeStart: Sendable {
    /// When the object is left out.
    package let closes: Closure
    /// When the object is served, and what it is attached to is left out.
    package let withoutTarget: Closure
    /// Whether its earlier version may serve meanwhile. Not where that could let in what the new one shuts out.
    package let fallsBack: Bool
  }

  /// API versions accepted, the one that is stored first; the schema is the same in all of them (Istio, general rules).
  let versions: [String]
  /// Versions that its definition lacks, and that the Kubernetes API serves because released versions did.
  let legacyVersions: [String]
  let cost: Cost
  let team: TeamRight
  /// The limits of the cluster or of a node that its objects use up, besides the store and the compile budget.
  let uses: [SharedLimit]
  package let safeStart: SafeStart
  /// Whether it is there to restrict access. Such an object is never simply left out for its size.
  package let isGuard: Bool

  /// What the Kubernetes API serves, the preferred version first.
  package var servedVersions: [String] { versions + legacyVersions }
}

extension KindDuties.SafeStart {
  /// It restricts nothing.
  static let harmless: Self = .init(closes: .nothing, withoutTarget: .nothing, fallsBack: true)
  /// Its absence lets nothing in, but its earlier version might.
  static let absent: Self = .init(closes: .nothing, withoutTarget: .nothing, fallsBack: false)

  /// Without the Gateway, Service or ServiceEntry that a policy targets, the same calls may take a way that it does not cover.
  static func policy(_ closes: KindDuties.Closure) -> Self { Self(closes: closes, withoutTarget: .everything, fallsBack: true) }
}
