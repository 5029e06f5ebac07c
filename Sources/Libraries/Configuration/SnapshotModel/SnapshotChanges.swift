/// The differences from the compiler's previous snapshot, so that derived state can be updated incrementally.
///
/// Holds only for a reader who has the snapshot numbered `number - 1` of the same compiler.
public struct SnapshotChanges: Sendable, Hashable {
  /// Identifies the compiler instance, so that sequence numbers of different compilers are never compared.
  public let compiler: UInt64
  /// The snapshot's sequence number within its compiler.
  public let number: UInt64
  /// Clusters that are new at their index or have other content, sorted. All others are the same values at the same indices.
  public let clusters: [ClusterIndex]

  package init(compiler: UInt64, number: UInt64, clusters: [ClusterIndex]) {
    self.compiler = compiler
    self.number = number
    self.clusters = clusters
  }

  /// Whether these changes directly follow `other`, so that they can be applied incrementally.
  public func follows(_ other: SnapshotChanges?) -> Bool {
    guard let other else { return false }
    return other.compiler == compiler && other.number &+ 1 == number
  }
}
