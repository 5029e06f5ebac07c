import Primitives
import SnapshotModel

/// A definition of a host by an object or a registration, with the properties needed to choose among several.
public protocol ServiceDefinition {
  var origin: Service.Origin { get }
  var namespace: String { get }
  /// The name of the object, or empty for a registration.
  var name: String { get }
  var created: UInt64 { get }
  var exportTo: Set<String> { get }
  /// The `resolution` and `workloadSelector` of a ServiceEntry.
  var resolution: ServiceEntry.Resolution? { get }
  var workloadSelector: [String: String]? { get }
  /// The `externalName` of a Service.
  var aliasTarget: String? { get }
}

extension ServiceDefinition {
  /// Orders the definitions of one host in the same way on every node: by origin, then by age.
  public func precedes(_ other: Self) -> Bool {
    (origin.rank, created, namespace, name) < (other.origin.rank, other.created, other.namespace, other.name)
  }

  /// A team's ServiceEntry must not capture traffic from other namespaces or from the mesh itself.
  public func takesCalls(from caller: String?, teams: Set<String>) -> Bool {
    origin != .serviceEntry || namespace == caller || !teams.contains(namespace)
  }
}

/// Chooses among the definitions of a host, for the compiler, `apply` and `analyze`. They pass only the definitions that lie in
/// `DiscoveredNamespaces`.
public enum ServiceChoice {
  /// The maximum length of a chain of externalName aliases (Istio).
  public static let aliasDepthMax: Int = 10

  /// Splits one namespace's definitions of a host into merged and ignored ones. The first always applies. Others are merged into
  /// it if they have the same endpoint resolution and visibility (Istio, `canMergeServices`).
  package static func merge<Definition: ServiceDefinition>(_ all: [Definition]) -> (parts: [Definition], ignored: [Definition])
  {
    let sorted = all.sorted { $0.precedes($1) }
    func isPart(_ other: Definition) -> Bool {
      let first = sorted[0]
      return other.origin == first.origin && other.resolution == first.resolution
        && other.workloadSelector == first.workloadSelector && other.exportTo == first.exportTo
    }
    return (sorted.filter(isPart), sorted.filter { !isPart($0) })
  }

  /// Resolves a host to a service for a client, preferring the client's own namespace and following aliases.
  ///
  /// - Parameter services: the merged services of a host, one for each namespace.
  /// - Returns: `named` is the service under the given name, which may be an alias, and `host` is the last name on the way.
  ///   `service` is the service that gets the calls; nil if the client sees none, or the chain of aliases is too long.
  @inlinable public static func target<Item>(
    of host: String, seenFrom client: String, teams: Set<String>, services: (String) -> [Item],
    definition: (Item) -> some ServiceDefinition
  ) -> (host: String, named: Item?, service: Item?) {
    var host = host
    var named: Item?
    for _ in 0..<aliasDepthMax {
      // Of the services that the client sees, take the one in its own namespace, or else the one that precedes the others.
      var chosen: Item?
      for item in services(host) where Visibility.allows(definition(item).exportTo, client) {
        if let best = chosen.map(definition) {
          if best.namespace == client { break }
          if definition(item).namespace != client, best.precedes(definition(item)) { continue }
        }
        chosen = item
      }
      named = named ?? chosen
      // Follow an alias only if a service of the target name takes calls from the alias's namespace.
      guard let alias = chosen.map(definition), let next = alias.aliasTarget,
        services(next).contains(where: { definition($0).takesCalls(from: alias.namespace, teams: teams) })
      else { return (host, named, chosen) }
      host = next
    }
    return (host, named, nil)
  }
}

extension Service.Origin {
  fileprivate var rank: Int {
    switch self {
    case .kubernetesService: 0
    case .serviceEntry: 1
    case .registration: 2
    case .serviceImport: 3
    }
  }
}
