import Cluster
import Networking
import Primitives

/// Decides when a node's certificates are renewed: at half their lifetime, or at once if they are invalid or their CA is no
/// longer trusted or about to be removed.
struct RenewalSchedule {
  private var generator: SeededGenerator
  /// Each certificate's renewal delay after half its lifetime, as a fraction of the maximum delay.
  private var jitter: [String: Double] = [:]
  /// The version of the trust bundle under which each certificate was last verified.
  private var judgedUnder: [String: UInt64] = [:]
  /// The epoch of the certificate-authority role under which each certificate was last issued.
  private var issuedUnder: [String: UInt64] = [:]
  /// When each certificate arrived, by this node's clock.
  private var receivedAt: [String: Int64] = [:]
  /// The subjects of CAs whose nodes are about to be forgotten.
  var leavingAuthorities: Set<String> = []

  init(seed: UInt64) { generator = SeededGenerator(seed: seed) }

  /// Whether a certificate must be renewed now. A missing certificate is always due.
  ///
  /// - Parameters:
  ///   - epoch: the current epoch of the certificate-authority role.
  ///   - now: seconds since 1970.
  mutating func isDue(_ name: String, _ chain: [Certificate], trust: TrustBundle, epoch: UInt64, at now: Int64) -> Bool {
    guard let leaf = chain.first, leaf.isValid(at: now) else { return true }
    if !leavingAuthorities.isEmpty, leavingAuthorities.contains(leaf.issuer) { return true }
    // A certificate has no `NodeMark` if its node's CA was not in the log. That may last, so renew it only once per epoch.
    if issuedUnder[name] != epoch, NodeMark(of: leaf) == nil { return true }
    if judgedUnder[name] != trust.version {
      guard (try? trust.verify(chain: chain, at: now, as: .server)) != nil else { return true }
      judgedUnder[name] = trust.version
    }
    // If this clock is ahead of the issuer's, every new certificate may already seem past half its lifetime.
    if let received = receivedAt[name], received <= now, now - received < (leaf.notAfter - received) / 2 { return false }
    let share = jitter[name] ?? generator.unit()
    jitter[name] = share
    return now >= leaf.renewalTime(jitter: share)
  }

  /// Forces all certificates to be verified again, for when the trusted CAs change but the bundle's version does not.
  mutating func judgeAgain() { judgedUnder = [:] }

  mutating func renewed(_ name: String, epoch: UInt64, at now: Int64? = nil) {
    jitter[name] = nil
    receivedAt[name] = now
    issuedUnder[name] = epoch
  }
}
