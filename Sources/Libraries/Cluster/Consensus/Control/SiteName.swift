import Primitives

/// The name by which other sites know a cluster: its own name or, for a restored cluster, the one from its backup.
public enum SiteName {
  private static let kind: MeshRecords.Kind = .served("SiteName")
  fileprivate static let key: RecordKey = kind.key(name: "own")

  public static func of(_ cluster: DNSLabel, in control: ControlState) -> DNSLabel {
    control.auxiliary.mesh[kind][key].flatMap { try? DNSLabel(String(decoding: $0.bytes, as: UTF8.self)) } ?? cluster
  }
}

extension ControlState {
  /// Preserves the backed-up cluster's site name in the initial state of a restored cluster.
  public mutating func keepSiteName(of former: DNSLabel) {
    auxiliary.set(SiteName.key, to: Array(SiteName.of(former, in: self).string.utf8), at: applied.index)
  }
}
