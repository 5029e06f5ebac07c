import Synchronization

/// A cache of recently parsed certificates. OpenSSL 3.0 parses more slowly than it verifies, and each peer receives a joining
/// node's certificate several times: in registry entries, in proofs and in the log.
final class RecentCertificates: Sendable {
  static let shared = RecentCertificates()

  private struct Generations {
    var young: [[UInt8]: Certificate] = [:]
    var old: [[UInt8]: Certificate] = [:]
  }
  private let generations: Mutex<Generations> = Mutex(Generations())

  func certificate(
    _ der: [UInt8], orParse parse: () throws(CertificateError) -> Certificate
  ) throws(CertificateError) -> Certificate {
    if let known = generations.withLock({ $0.young[der] ?? $0.old[der] }) { return known }
    let parsed: Certificate = try parse()
    generations.withLock {
      if $0.young.count >= TLSLimits.recentCertificatesMax / 2 { $0 = Generations(old: $0.young) }
      $0.young[der] = parsed
    }
    return parsed
  }
}
