import Primitives
import SnapshotModel

/// Rules between objects: what a route names must exist (Istio, validation).
public enum ReferenceRules {
  /// What checks need to know of the mesh.
  public struct Settings: Hashable, Sendable {
    public var domain: String
    public var rootNamespace: String
    /// The trust domain in which identities are issued; nil if unknown.
    public var trustDomain: String?
    /// Fully qualified hosts that exist by registration, in lower case.
    public var registeredHosts: Set<String>
    /// Those of `registeredHosts` that have lost their last workload.
    public var stoppedHosts: Set<String> = []
    /// The known ports of each registered host.
    public var registeredPorts: [String: Set<UInt16>] = [:]
    /// Other sites export services to this one.
    public var hasImports: Bool = false
    /// Whether objects are forbidden to redirect other namespaces' traffic to hosts that their namespace does not own.
    public var isolatesTenants = false
    /// The team namespaces, whose objects are restricted by `TeamRules`.
    public var teams: Set<String> = []
    /// The objects that an upgrade lets guard every host name of the default gateway.
    public var guardsOfAllHosts: Set<ObjectKey> = []
    /// Ports that no Gateway may open; nil if unknown.
    public var nodePorts: NodePorts?
    /// The names of the nodes by their addresses.
    public var nodeAddresses: [String: String] = [:]
    /// The gateway workloads, without duplicates. Empty if none is known yet.
    public var gateways: [Workload] = []
    /// The gateway workloads of each node, among which Gateway API Gateways choose.
    public var gatewaySites: [GatewaySite] = []
    /// All workloads other than gateways; nil if unknown.
    public var workloads: Set<Workload>?

    public struct Workload: Hashable, Sendable, Codable {
      public var namespace: String
      public var labels: [String: String]
      /// The service and ports with which the workload was registered.
      public var service: String = ""
      public var ports: [Port] = []

      public struct Port: Hashable, Sendable, Codable {
        let name: String
        let servicePort: UInt16?
        let port: UInt16
        let `protocol`: PortProtocol

        public init(name: String, servicePort: UInt16?, port: UInt16, protocol spoken: PortProtocol) {
          self.name = name
          self.servicePort = servicePort
          self.port = port
          self.protocol = spoken
        }
      }

      public init(namespace: String, labels: [String: String]) {
        self.namespace = namespace
        self.labels = labels
      }
    }

    public init(domain: String = "cluster.local", rootNamespace: String = "istio-system", registeredHosts: Set<String> = []) {
      self.domain = domain
      self.rootNamespace = rootNamespace
      self.registeredHosts = registeredHosts
    }
  }

  /// Checks the objects of a change set against the state it leads to.
  static func check(_ changeSet: ChangeSet, in index: ConfigurationIndex, settings: Settings) -> [Finding] {
    var references = References(settings, index)
    let coverage = GuardCoverage(PolicyTargets(index.objects, settings))
    return changeSet.objects.flatMap { object -> [Finding] in
      let place = changeSet.places[object.key]
      return references.problems(of: object).map { $0.finding(of: object.key, in: place?.source ?? "", place?.document) }
        + coverage.gaps(of: object).map { $0.finding(in: place?.source ?? "", place?.document) }
    }
  }
}

extension MeshConfiguration {
  package func findings(underTrustDomain real: String) -> [Finding] {
    guard let trustDomain, trustDomain != real else { return [] }
    return [
      Finding(
        severity: .warning, code: Code.notEnforced, object: Self.key.description, path: .root / "data" / "mesh" / "trustDomain",
        reason: "trustDomain \(trustDomain) is ignored: identities are issued under \(real)",
        hint: "set trustDomain in cluster.json before the first start, or: mesh-node site domain NAME")
    ]
  }
}
