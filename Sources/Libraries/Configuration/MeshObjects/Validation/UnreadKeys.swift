import Primitives

/// Reports the labels and annotations of Istio that the mesh does not read.
///
/// Charts put keys such as `istio.io/rev` on every object, so a key is a warning only if Istio is known to change calls by it.
enum UnreadKeys {
  /// A key by which Istio changes calls, and the consequence of ignoring it.
  private struct Loss {
    let kind: ObjectKind
    let place: IstioKey.Place
    let name: String
    let consequence: String
    /// The values that ask for nothing, in lower case.
    var idleValues: Set<String> = [""]
  }

  private static let sessions: String =
    "sessions do not hold; write consistentHash in a DestinationRule, or sessionPersistence in an HTTPRoute"

  private static let losses: [Loss] = [
    Loss(
      kind: .namespace, place: .annotations, name: IstioKey.trafficDistribution.name,
      consequence: "calls go to every zone; annotate each Service or ServiceEntry instead", idleValues: ["", "any"]),
    Loss(
      kind: .backendTLSPolicy, place: .annotations, name: "istio.io/ignore-policy-attachment",
      consequence: "the policy applies to its targets; leave it out instead", idleValues: ["", "false"]),
    Loss(kind: .service, place: .labels, name: "istio.io/persistent-session", consequence: sessions),
    Loss(kind: .service, place: .labels, name: "istio.io/persistent-session-header", consequence: sessions),
    Loss(
      kind: .serviceEntry, place: .annotations, name: "istio.io/connect-strategy",
      consequence: "connections to the host's addresses are not raced"),
    Loss(
      kind: .workloadEntry, place: .labels, name: "security.istio.io/tlsMode",
      consequence: "only the labels in spec count; write it there"),
    Loss(
      kind: .configMap, place: .labels, name: "gateway.istio.io/defaults-for-class",
      consequence: "a class has no defaults; name such a ConfigMap in infrastructure.parametersRef", idleValues: []),
  ]

  /// Reports the object's unread keys. Call it after all other checks, because it skips the keys that they have reported.
  static func check(_ meta: ObjectMeta, _ spec: MeshObject.Spec, kind: ObjectKind, into report: inout Report) {
    for (place, written) in [(IstioKey.Place.labels, meta.labels), (.annotations, meta.annotations)] {
      let path: FieldPath = .root / "metadata" / place.rawValue
      var unreadNames: [String] = []
      for name in istioKeys(among: written) where !IstioKey.isRead(name, in: place, of: spec) {
        let loss: Loss? = losses.first { $0.kind == kind && $0.place == place && $0.name == name }
        if let loss, !loss.idleValues.contains(written[name]?.lowercased() ?? "") {
          report.notEnforced(path / name, "\(name): \(loss.consequence)")
        } else if !report.findings.contains(where: { $0.path == path / name }) {
          unreadNames.append(name)
        }
      }
      note(unreadNames, at: path, into: &report)
    }
    if case .workloadGroup(let group) = spec {
      note(istioKeys(among: group.annotations), at: .spec / "metadata" / "annotations", into: &report)
    }
  }

  private static func istioKeys(among written: [String: String]) -> [String] { written.keys.filter(IstioKey.isIstios).sorted() }

  private static func note(_ names: [String], at path: FieldPath, into report: inout Report) {
    if names.isEmpty { return }
    let listed: String = names.map { String($0.prefix(120)) }.listed(atMost: ConfigLimits.skippedNamesMax)
    report.info(path, "the mesh does not read \(listed) here", code: Finding.Code.notEnforced)
  }
}

extension Finding {
  /// Whether the finding only lists unread labels or annotations. The path is compared as text, because other nodes send it as text.
  package var listsUnreadKeys: Bool {
    guard severity == .info, code == Code.notEnforced else { return false }
    return ["metadata.labels", "metadata.annotations", "spec.metadata.annotations"].contains(path.description)
  }
}
