import Consensus
import Networking
import Synchronization

/// Caches the parsed CA certificates from the Raft log, because every join rebuilds the trust bundle from all of them.
enum ParsedAnchors {
  /// The parsed certificates by fingerprint. A value is nil if parsing failed.
  private static let byFingerprint: Mutex<[Digest: Certificate?]> = Mutex([:])

  static func certificate(of anchor: TrustAnchor) -> Certificate? {
    if let known = byFingerprint.withLock({ $0[anchor.fingerprint] }) { return known }
    let parsed: Certificate? = try? Certificate(der: anchor.certificate)
    byFingerprint.withLock { $0[anchor.fingerprint] = .some(parsed) }
    return parsed
  }

  /// Drops the certificates of removed anchors, once there are many.
  static func trim(to trust: TrustAnchors) {
    byFingerprint.withLock { known in
      guard known.count > trust.anchors.count + ClusterLimits.removedAnchorsParsedMax else { return }
      let present: Set<Digest> = Set(trust.anchors.map(\.fingerprint))
      known = known.filter { present.contains($0.key) }
    }
  }
}

extension TrustAnchor {
  public var parsed: Certificate? { ParsedAnchors.certificate(of: self) }
}
