import Membership
import Transport

/// Finds the peers whose program is too old to share a cluster with this one.
enum OutdatedPeer {
  private static let oldestVersion: [Int] = [0, 6, 0]

  /// Why the process that has published this entry is refused. Nil if it is accepted, or if the entry is not that of a node.
  static func denial(of entry: RegistryEntry) -> LinkDenial? {
    guard case .node(let node) = entry.content else { return nil }
    let version: [Int] = (node.programVersion ?? "").split(whereSeparator: { !$0.isNumber }).compactMap { Int($0) }
    guard version.lexicographicallyPrecedes(oldestVersion) else { return nil }
    let oldest: String = oldestVersion.map { "\($0)" }.joined(separator: ".")
    return LinkDenial(
      .versionMismatch,
      "\(entry.key.owner) runs a version before \(oldest); install \(oldest) or later on its host, and restart its node. "
        + "If it was only joining, start the new program with its token again")
  }
}
