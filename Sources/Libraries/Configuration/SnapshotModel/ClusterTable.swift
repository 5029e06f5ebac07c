import Primitives
import Synchronization

/// The clusters of a snapshot, by index. Each is compiled when a request first needs it, because a node never calls most
/// destinations of a large mesh.
///
/// `table[index]` compiles the cluster and keeps it. Iteration and `peek` are for inspection: they compile an unused cluster
/// temporarily, without keeping it. Copies of a table share storage, as with `ChunkedArray`.
public struct ClusterTable: Sendable {
  @usableFromInline var cells = ChunkedArray<ClusterCell>()

  public init(_ clusters: some Sequence<Cluster>) { cells = ChunkedArray(clusters.map { ClusterCell($0) }) }

  /// Accessed by pointer, so that reading one field does not retain the others. Valid as long as the table lives.
  public subscript(_ index: Int) -> Cluster {
    @inlinable @inline(__always) unsafeAddress { cells.lend(at: index) { $0.made } }
  }

  /// Returns the cluster only if it is already compiled, whether on demand or eagerly.
  public func ifInUse(_ index: Int) -> Cluster? { cells[index].isMade ? self[index] : nil }

  /// Returns the cluster for inspection, without marking it as in use.
  public func peek(_ index: Int) -> Cluster { cells[index].peek }

  /// Whether both tables hold the same cluster instance at an index, which means that it is unchanged.
  public func shares(_ index: Int, with other: ClusterTable) -> Bool {
    index < cells.count && index < other.cells.count && cells[index] === other.cells[index]
  }

  /// The name of a cluster, whether or not it has been compiled.
  public func name(_ index: Int) -> String { cells[index].name }

  /// Finds a cluster by name, trying its previous index first.
  public func index(named name: String, near index: Int) -> Int? {
    if index < cells.count, self.name(index) == name { return index }
    return cells.firstIndex { $0.name == name }
  }
}

/// Not a `Collection`, because iterating by index would compile and keep every cluster.
extension ClusterTable: Sequence {
  public var count: Int { cells.count }
  public var indices: Range<Int> { 0..<cells.count }
  public var underestimatedCount: Int { cells.count }

  public struct Iterator: IteratorProtocol {
    fileprivate var cells: IndexingIterator<ChunkedArray<ClusterCell>>
    public mutating func next() -> Cluster? { cells.next()?.peek }
  }
  public func makeIterator() -> Iterator { Iterator(cells: cells.makeIterator()) }
}

/// The input from which a cluster is compiled. It is immutable, so compilation can happen at any time, on any thread.
package protocol ClusterSource: AnyObject, Sendable {
  var name: String { get }
  func cluster() -> Cluster
}

extension ClusterTable {
  // MARK: Changing

  package func isMade(_ index: Int) -> Bool { cells[index].isMade }

  /// - Parameter isInUse: true compiles the cluster now rather than on first use.
  package mutating func append(_ source: any ClusterSource, isInUse: Bool) {
    cells.append(ClusterCell(source, isInUse: isInUse))
  }

  package mutating func replace(at index: Int, with source: any ClusterSource, isInUse: Bool) {
    cells.replace(at: index, with: ClusterCell(source, isInUse: isInUse))
  }

  /// Updates a cluster's service index and source after its service has moved to another index.
  package mutating func renumber(at index: Int, service: Int, _ source: any ClusterSource) {
    guard cells[index].isMade else { return replace(at: index, with: source, isInUse: false) }
    var cluster = cells[index].made.pointee
    cluster.service = service
    cells.replace(at: index, with: ClusterCell(cluster, source: source))
  }

  /// Removes a cluster; the last one takes its index.
  package mutating func remove(at index: Int) { cells.swapRemove(at: index) }
}

/// Holds a cluster, or the source from which it is compiled on first use.
@usableFromInline final class ClusterCell: Sendable {
  /// A pointer to the cluster; 0 until it is compiled, and constant afterwards.
  @usableFromInline let place: Atomic<UInt>
  private let making = Mutex(())
  /// nil for a cluster that was supplied already compiled.
  private let source: (any ClusterSource)?

  init(_ cluster: Cluster, source: (any ClusterSource)? = nil) {
    self.source = source
    place = Atomic(UInt(bitPattern: Self.allocated(cluster)))
  }

  init(_ source: any ClusterSource, isInUse: Bool) {
    self.source = source
    place = Atomic(isInUse ? UInt(bitPattern: Self.allocated(source.cluster())) : 0)
  }

  deinit {
    guard let cluster = compiledCluster else { return }
    cluster.deinitialize(count: 1)
    cluster.deallocate()
  }

  private static func allocated(_ cluster: Cluster) -> UnsafeMutablePointer<Cluster> {
    let place = UnsafeMutablePointer<Cluster>.allocate(capacity: 1)
    place.initialize(to: cluster)
    return place
  }

  private var compiledCluster: UnsafeMutablePointer<Cluster>? {
    UnsafeMutablePointer(bitPattern: place.load(ordering: .acquiring))
  }

  var isMade: Bool { compiledCluster != nil }

  /// The cluster, which lives as long as this cell.
  @inlinable @inline(__always) var made: UnsafePointer<Cluster> {
    UnsafePointer(bitPattern: place.load(ordering: .acquiring)) ?? madeNow()
  }

  @usableFromInline @inline(never) func madeNow() -> UnsafePointer<Cluster> {
    let address = making.withLock { _ in
      if let compiledCluster { return UInt(bitPattern: compiledCluster) }
      let address = UInt(bitPattern: Self.allocated(peek))
      place.store(address, ordering: .releasing)
      return address
    }
    guard let cluster = UnsafePointer<Cluster>(bitPattern: address) else { preconditionFailure("it was just made") }
    return cluster
  }

  /// The cluster for inspection, without marking it as in use.
  var peek: Cluster {
    if let compiledCluster { return compiledCluster.pointee }
    guard let source else { preconditionFailure("a cluster is given, or what it is compiled from") }
    return source.cluster()
  }

  var name: String { source?.name ?? peek.name }
}
