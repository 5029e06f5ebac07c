import Primitives

/// What the mesh does with a document by its `apiVersion` and `kind`.
enum KindRecognition: Hashable {
  case supported(ObjectKind)
  /// The kind is mesh configuration, but this mesh does not implement it.
  case notEnforced
  /// Does not configure the mesh.
  case foreign
  case unknownVersion(ObjectKind, expected: [String])
  /// A kind that its API group does not have.
  case unknownKind(hint: String?)

  private static let notEnforcedKinds: [String: [String]] = ["gateway.networking.x-k8s.io": ["XBackendTrafficPolicy", "XMesh"]]
  /// API groups whose kinds are all known, so that any other kind in them is an error.
  private static let closedGroups: Set<String> = [
    "networking.istio.io", "security.istio.io", "telemetry.istio.io", "extensions.istio.io", "gateway.networking.k8s.io",
  ]
  /// Kubernetes kinds that do not configure the mesh, in API groups that also have mesh kinds or are confused with those.
  private static let foreignKinds: [String: [String]] = [
    "": [
      "Binding", "ComponentStatus", "Event", "LimitRange", "Node", "PersistentVolume", "PersistentVolumeClaim", "Pod",
      "PodTemplate", "ReplicationController", "ResourceQuota",
    ],
    "networking.k8s.io": ["IPAddress", "NetworkPolicy", "ServiceCIDR"], "discovery.k8s.io": [],
    "apps": ["ControllerRevision", "DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"], "batch": ["CronJob", "Job"],
    ServiceExport.group: ["ClusterProfile", "ServiceImport"],
    LoginPolicy.group: [
      "Backend", "ClientTrafficPolicy", "EnvoyExtensionPolicy", "EnvoyGateway", "EnvoyPatchPolicy", "EnvoyProxy",
      "HTTPRouteFilter",
    ],
    ObjectKind.ipAddressPool.group: [
      "AddressPool", "BFDProfile", "BGPAdvertisement", "BGPPeer", "Community", "ConfigurationState", "MetalLB",
      "ServiceBGPStatus", "ServiceL2Status",
    ],
    ObjectKind.canary.group: ["AlertProvider", "MetricTemplate"], "gateway.networking.x-k8s.io": ["XListenerSet"],
    CertManager.group: ["CertificateRequest"],
    "certmanager.k8s.io": ["Certificate", "CertificateRequest", "Challenge", "ClusterIssuer", "Issuer", "Order"],
  ]
  /// The versions before cert-manager's v1 have other schemas.
  private static let earlyCertManager: Set<String> = ["v1alpha2", "v1alpha3", "v1beta1"]

  init(apiVersion: String, kind: String) {
    let parts = apiVersion.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
    let group = parts.count == 2 ? parts[0] : ""
    let version = parts.last ?? ""
    if let supported = ObjectKind(group: group, documentKind: kind) {
      let known = supported.versions.contains(version)
      let isEarly = group == CertManager.group && Self.earlyCertManager.contains(version)
      let other: Self = isEarly ? .foreign : .unknownVersion(supported, expected: supported.versions)
      self = known ? .supported(supported) : other
    } else if let kinds = Self.notEnforcedKinds[group], kinds.contains(kind) {
      self = .notEnforced
    } else if let hint = Self.hint(for: kind, of: group) {
      self = .unknownKind(hint: hint)
    } else {
      self = Self.closedGroups.contains(group) ? .unknownKind(hint: nil) : .foreign
    }
  }

  /// Classifies a Canary by its provider. One with another provider is left to an external Flagger.
  func byProvider(of document: YAMLNode) -> KindRecognition {
    switch self {
    case .supported(.canary), .unknownVersion(.canary, _):
      DocumentTree(document)["spec"]["provider"].text == Canary.provider ? self : .foreign
    default: self
    }
  }

  /// Suggests the kind that was probably meant, or returns nil if the document seems unrelated to the mesh.
  private static func hint(for kind: String, of group: String) -> String? {
    let foreignOfGroup = foreignKinds[group]
    if foreignOfGroup?.contains(kind) == true { return nil }
    let written = kind.lowercased()
    // The supported kinds that may be meant: those of the same name in any group, or else those of a similar name.
    let namesakes = ObjectKind.allCases.filter { $0.documentKind.lowercased() == written }
    let meant = namesakes.isEmpty ? ObjectKind.allCases.filter { isMisspelling(written, of: $0) } : namesakes
    func suggestingAPIVersion(of kinds: [ObjectKind]) -> String? {
      guard let first = kinds.first else { return nil }
      let versions = kinds.filter { $0.documentKind == first.documentKind }.map(\.apiVersion).joined(separator: " or ")
      return "did you mean \(namesakes.isEmpty ? "'\(first.documentKind)' with " : "")apiVersion: \(versions)?"
    }
    let isKnownGroup: Bool = foreignOfGroup != nil || ObjectKind.allCases.contains { $0.group == group }
    guard isKnownGroup else {
      // Third-party API groups may have kinds with the same names as ours, so require a similar group name.
      let nearGroup = Spelling.nearest(to: group, among: meant.map(\.group).filter { !$0.isEmpty })
      return suggestingAPIVersion(of: meant.filter { $0.group == nearGroup || $0.group.hasSuffix(".\(group)") })
    }
    // A kind of the written group is a likelier guess than one of another group.
    if let inGroup = meant.first(where: { $0.group == group }) { return "did you mean '\(inGroup.documentKind)'?" }
    let supportedOfGroup = ObjectKind.allCases.filter { $0.group == group }.map(\.documentKind)
    let nearKind = namesakes.isEmpty ? Spelling.nearest(to: kind, among: supportedOfGroup + (foreignOfGroup ?? [])) : nil
    return nearKind.map { "did you mean '\($0)'?" } ?? suggestingAPIVersion(of: meant)
  }

  private static func isMisspelling(_ written: String, of kind: ObjectKind) -> Bool {
    written == ObjectKind.plural(of: kind.documentKind.lowercased()) || Spelling.isSlip(written, of: kind.documentKind)
  }

  /// Finds a key that looks like a misspelling of the document's missing `apiVersion` or `kind`.
  static func misspeltHead(of document: YAMLNode) -> String? {
    guard case .mapping(let entries) = document.value else { return nil }
    let missing = ["apiVersion", "kind"].filter { name in !entries.contains { $0.key == name } }
    return entries.lazy.compactMap { entry in
      Spelling.nearest(to: entry.key, among: missing).map { "did you mean '\($0)' by '\(entry.key.prefix(40))'?" }
    }.first
  }
}
