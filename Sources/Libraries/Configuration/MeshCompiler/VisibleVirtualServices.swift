import MeshObjects
import Primitives

/// The mesh's VirtualServices as one client sees them. If several name a host, the oldest wins.
final class VisibleVirtualServices {
  let index: VirtualServiceIndex
  let client: ClientScope
  /// What a Sidecar lets the client see; nil: everything that is exported.
  let scope: SidecarIndex.Scope?

  init(index: VirtualServiceIndex, client: ClientScope, scope: SidecarIndex.Scope?) {
    self.index = index
    self.client = client
    self.scope = scope
  }

  /// The VirtualService for exactly this host or wildcard.
  subscript(_ pattern: String) -> VirtualServiceIndex.Entry? { index.byHost[pattern].flatMap(first) }

  /// The rules for a host: its own, else those of the most specific wildcard.
  func value(covering host: String) -> VirtualServiceIndex.Entry? { index.byHost.first(covering: host, first) }

  /// Returns the VirtualService hosts not in `known`: exact names first, then wildcards from most to least specific.
  func patterns(besides known: Set<String>) -> [String] { index.byHost.patterns(besides: known).filter { self[$0] != nil } }
  var isEmpty: Bool { index.byHost.isEmpty }
  var hasWildcards: Bool { index.byHost.hasWildcards }

  /// Whether the VirtualService's routes for this host are visible to the client.
  func admits(_ entry: VirtualServiceIndex.Entry, for host: String) -> Bool {
    entry.isForMesh && Visibility.allows(entry.exportTo, client.namespace)
      && (entry.isForOtherClients || entry.key.namespace == client.namespace)
      && scope?.importsRoutes(for: host, namespace: entry.key.namespace) ?? true
  }

  func imports(_ entry: VirtualServiceIndex.Entry) -> Bool { entry.hosts.contains { admits(entry, for: $0) } }

  /// The destination hosts of the rules that the client sees, restricted to `hosts` if given.
  func destinations(among hosts: Set<String>?) -> [String] {
    (hosts.map(Array.init) ?? Array(index.byDestination.keys)).filter {
      index.byDestination[$0]?.contains(where: imports) == true
    }
  }

  private func first(_ rules: VirtualServiceIndex.HostRules) -> VirtualServiceIndex.Entry? {
    rules.entries.first { admits($0, for: rules.host) }
  }

  /// Findings for VirtualServices that are ignored for a host because an older one also names it.
  var findings: [Finding] {
    index.conflictingHosts.sorted().flatMap { host -> [Finding] in
      let seen = (index.byHost[host]?.entries ?? []).filter { admits($0, for: host) }
      guard let owner = seen.first else { return [] }
      return seen.dropFirst().map { entry in
        Finding(
          severity: .error, code: Finding.Code.conflictingMeshHosts, object: entry.key.description, path: .spec / "hosts",
          reason: "ignored for \(host): the older \(owner.key) routes it", hint: "put all rules for a host in one object",
          hosts: [host])
      }
    }
  }
}
