/// Machine-independent counters of the work done by one compilation.
public struct CompileWork: Sendable, Hashable {
  /// The number of new or changed clusters. They are compiled on first use.
  public var clustersBuilt = 0
  /// The number of clusters compiled eagerly because their previous versions were in use.
  public var clustersWarmed = 0
  /// The numbers of new or changed virtual hosts, and of those that were compiled eagerly.
  public var hostsCompiled = 0
  public var hostsWarmed = 0
  /// The number of route destinations resolved, including cache hits.
  public var destinationQueries = 0
  /// Virtual hosts that were looked at, changed or not.
  public var hostsVisited = 0
  /// Services that were put into the catalog's indexes.
  public var servicesIndexed = 0

  public init() {}

  init(_ pool: ClusterPool, _ routes: CompiledRoutes) {
    clustersBuilt = pool.built
    clustersWarmed = pool.warmed
    hostsCompiled = routes.hostsCompiled
    hostsWarmed = routes.hostsWarmed
    destinationQueries = pool.destinationQueries
    hostsVisited = routes.hostsVisited
    servicesIndexed = pool.servicesIndexed
  }

  func since(_ earlier: CompileWork) -> CompileWork {
    var work = CompileWork()
    work.clustersBuilt = clustersBuilt - earlier.clustersBuilt
    work.clustersWarmed = clustersWarmed - earlier.clustersWarmed
    // Clamp at zero, because removing a gateway also removes its counts.
    work.hostsCompiled = max(0, hostsCompiled - earlier.hostsCompiled)
    work.hostsWarmed = max(0, hostsWarmed - earlier.hostsWarmed)
    work.destinationQueries = destinationQueries - earlier.destinationQueries
    work.hostsVisited = max(0, hostsVisited - earlier.hostsVisited)
    work.servicesIndexed = servicesIndexed - earlier.servicesIndexed
    return work
  }
}
