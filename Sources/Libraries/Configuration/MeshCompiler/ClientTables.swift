import MeshObjects
import SnapshotModel

/// The route tables of one scope of clients, with the caches from which a change revises them.
struct ClientTables {
  private(set) var http = RouteTable(ports: [], fallback: .notFound)
  private(set) var tcp = TCPRouteTable()
  /// The findings about VirtualServices that compete for a host.
  private(set) var conflicts: [Finding] = []
  private(set) var cache = VirtualHostCache()

  /// A copy of these tables for another scope, with the cache's work counters reset.
  var inherited: ClientTables {
    var copy = self
    copy.cache.resetCounts()
    return copy
  }

  /// Rebuilds the tables, reusing the parts that are still valid.
  ///
  /// - Parameter invalidated: the hosts that may now resolve to other clusters, or nil if any host may.
  mutating func compile(
    _ compiler: MeshRouteCompiler, invalidated: Set<String>?, peer: VirtualHostCache?, _ sources: RouteSources,
    _ pool: inout ClusterPool
  ) {
    let opaque = TCPRouteCompiler(compiler, sources)
    let visible = compiler.named
    (http, tcp) = cache.sharing(with: peer, invalidated: invalidated) { cache in
      (compiler.compile(visible, &cache, pool: &pool), opaque.compile(visible, &cache.tcp, pool: &pool))
    }
    conflicts = compiler.virtualServices.findings
  }

  /// Recompiles only the affected hosts. Returns false if the tables need a full rebuild.
  mutating func revise(
    _ compiler: MeshRouteCompiler, edited: [VirtualServiceIndex.Entry], invalidated: Set<String>,
    renamed: [String: Set<UInt16>], peer: VirtualHostCache?, _ sources: RouteSources, _ pool: inout ClusterPool
  ) -> Bool {
    if edited.isEmpty && invalidated.isEmpty { return true }
    let hasMeshRoutes = sources.gatewayAPI?.meshAttachments.isEmpty == false
    guard invalidated.isEmpty || !hasMeshRoutes, renamed.count <= CompilerLimits.renamedHostsMax,
      !cache.tcp.hasServerNames(dependingOn: invalidated),
      let hosts = compiler.hosts(decidedBy: edited, invalidated: invalidated, renamed: renamed, cache)
    else { return false }
    let opaque = TCPRouteCompiler(compiler, sources)
    conflicts = compiler.virtualServices.findings
    return cache.sharing(with: peer, invalidated: invalidated) { cache in
      compiler.revise(hosts, &http, &cache, pool: &pool) && opaque.revise(hosts, &tcp, &cache.tcp, pool: &pool)
    }
  }
}
