/// How a snapshot differs from the one its compiler made before, for those who keep state beside it.
///
/// Holds only for a reader who has the snapshot numbered `number - 1` of the same compiler.
public struct SnapshotChanges: Sendable, Hashable {
  /// Tells compilers apart, so that numbers of different ones are never taken for a sequence.
  public let compiler: UInt64
  /// Counts the snapshots of the compiler.
  public let number: UInt64
  /// Clusters that are new at their index or have other content, sorted. All others are the same values at the same indices.
  public let clusters: [ClusterIndex]

  package init(compiler: UInt64, number: UInt64, clusters: [ClusterIndex]) {
    self.compiler = compiler
    self.number = number
    self.clusters = clusters
  }

  /// Whether whoever has `other` need only look at what is listed here.
  public func follows(_ other: SnapshotChanges?) -> Bool {
    guard let other else { return false }
    return other.compiler == compiler && other.number &+ 1 == number
  }
}
