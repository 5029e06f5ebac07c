/// The `exportTo` visibility rules (Istio, general rules), shared by the compiler and `ReferenceResolver`.
public enum Visibility {
  /// MeshConfig's `default…ExportTo` values, for objects without `exportTo`. Empty means all namespaces.
  public struct Defaults: Sendable, Hashable {
    public var services: [String] = []
    public var virtualServices: [String] = []
    public var destinationRules: [String] = []

    public init() {}

    package init(_ mesh: MeshConfiguration) {
      services = mesh.serviceExportTo
      virtualServices = mesh.virtualServiceExportTo
      destinationRules = mesh.destinationRuleExportTo
    }
  }

  static let annotation: String = IstioKey.exportTo.name

  /// Resolves `exportTo` to namespaces and `*`; `~` becomes the empty set. If it is unset, the mesh's default applies, or else
  /// `*`.
  package static func resolve(_ written: [String], own: String, byDefault: [String] = []) -> Set<String> {
    let exportTo = written.isEmpty ? byDefault : written
    if exportTo.isEmpty { return ["*"] }
    return Set(exportTo.filter { $0 != "~" }.map { $0 == "." ? own : $0 })
  }
  public static func allows(_ exportTo: Set<String>, _ namespace: String) -> Bool {
    exportTo.contains("*") || exportTo.contains(namespace)
  }

  /// The `exportTo` that a Service's annotation sets.
  package static func written(in annotations: [String: String]) -> [String] {
    (annotations[annotation] ?? "").split(separator: ",").map { String($0.filter { $0 != " " }) }
  }

  package static func of(
    _ service: KubernetesService, _ object: MeshObject, teamScope: TeamScope?, _ defaults: Defaults
  ) -> Set<String> {
    let exportTo = teamScope?.keepsPrivate(service) == true ? ["."] : written(in: object.meta.annotations)
    return resolve(exportTo, own: object.key.namespace, byDefault: defaults.services)
  }

  package static func of(_ rule: DestinationRule, in namespace: String, isOfTeam: Bool, _ defaults: Defaults) -> Set<String> {
    let isPrivate = rule.workloadSelector != nil || (isOfTeam && rule.namesCredentials)
    return resolve(isPrivate ? ["."] : rule.exportTo, own: namespace, byDefault: defaults.destinationRules)
  }

  /// Whether a VirtualService with this `exportTo` is visible to a workload of the Gateway that it references.
  package static func binds(_ exportTo: Set<String>, gatewayIn gateway: String, workloadIn workload: String) -> Bool {
    allows(exportTo, workload) || allows(exportTo, gateway)
  }

  /// Whether the hosts of a Sidecar's egress listener admit a host of a namespace.
  package static func admits(_ hosts: [Sidecar.Host], host: String, of namespace: String, client: String) -> Bool {
    func matches(_ pattern: Sidecar.Host) -> Bool {
      let place = pattern.namespace == "." ? client : pattern.namespace
      return place != "~" && (place == "*" || place == namespace) && HostName.covers(pattern.name, host)
    }
    return !hosts.contains { $0.isExcluded && matches($0) } && hosts.contains { !$0.isExcluded && matches($0) }
  }

  /// A namespace in which a client looks for a DestinationRule.
  package struct RulePlace {
    package let namespace: String
    fileprivate let client: String
    fileprivate let isRoot: Bool
    fileprivate var isClientsOwn: Bool = false

    /// Whether a DestinationRule of this namespace, with this `exportTo` and selector, applies to the client with `labels`.
    package func admits(exportTo: Set<String>, selector: [String: String]?, labels: [String: String]) -> Bool {
      if let selector { return namespace == client && Labels.match(selector, labels) }
      guard isClientsOwn else { return Visibility.allows(exportTo, client) }
      // For a client in the root namespace, mesh-wide rules rank below the rules in the service's namespace. So only the
      // rules that are private to the root namespace count as the client's own.
      return !isRoot || exportTo == [client]
    }
  }

  /// The client's namespace, the service's, then the root namespace. The first with a rule for the host decides.
  package static func placesOfRules(for client: String, serviceNamespace: String, rootNamespace: String) -> [RulePlace] {
    let others = serviceNamespace == client ? [rootNamespace] : [serviceNamespace, rootNamespace]
    return [RulePlace(namespace: client, client: client, isRoot: client == rootNamespace, isClientsOwn: true)]
      + others.map { RulePlace(namespace: $0, client: client, isRoot: $0 == rootNamespace) }
  }
}
