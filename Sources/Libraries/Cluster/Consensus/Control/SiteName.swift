import Primitives

/// The name under which other sites know a cluster. It is the cluster's own, but for a restored one, which keeps that of its backup.
public enum SiteName {
  private static let kind: MeshRecords.Kind = .served("SiteName")
  fileprivate static let key: RecordKey = kind.key(name: "own")

  public static func of(_ cluster: DNSLabel, in control: ControlState) -> DNSLabel {
    control.auxiliary.mesh[kind][key].flatMap { try? DNSLabel(String(decoding: $0.bytes, as: UTF8.self)) } ?? cluster
  }
}

extension ControlState {
  /// For the first state of a restored cluster.
  public mutating func keepSiteName(of former: DNSLabel) {
    auxiliary.set(SiteName.key, to: Array(SiteName.of(former, in: self).string.utf8), at: applied.index)
  }
}
