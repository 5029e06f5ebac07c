import Cluster
import Networking
import Primitives

/// When a node's certificates are renewed: at half of their life, and at once when they are not valid now, or the cluster
/// trusts their authority no more, or soon will not.
struct RenewalSchedule {
  private var generator: SeededGenerator
  /// How long after its half life each certificate is renewed, as a share of the longest delay.
  private var jitter: [String: Double] = [:]
  /// The version of the trust bundle under which each certificate was last verified.
  private var judgedUnder: [String: UInt64] = [:]
  /// The epoch of the certificate-authority role under which each certificate was last issued.
  private var issuedUnder: [String: UInt64] = [:]
  /// When each certificate arrived, by this node's clock.
  private var receivedAt: [String: Int64] = [:]
  /// Subjects of authorities whose nodes are about to be forgotten.
  var leavingAuthorities: Set<String> = []

  init(seed: UInt64) { generator = SeededGenerator(seed: seed) }

  /// Whether a certificate has to be renewed now; one that is not there yet has to.
  ///
  /// - Parameters:
  ///   - epoch: of the certificate-authority role now.
  ///   - now: seconds since 1970.
  mutating func isDue(_ name: String, _ chain: [Certificate], trust: TrustBundle, epoch: UInt64, at now: Int64) -> Bool {
    guard let leaf = chain.first, leaf.isValid(at: now) else { return true }
    if !leavingAuthorities.isEmpty, leavingAuthorities.contains(leaf.issuer) { return true }
    // A node of an earlier version issued it, and perhaps does so still.
    if issuedUnder[name] != epoch, NodeMark(of: leaf) == nil { return true }
    if judgedUnder[name] != trust.version {
      guard (try? trust.verify(chain: chain, at: now, as: .server)) != nil else { return true }
      judgedUnder[name] = trust.version
    }
    // To a clock that is ahead of the issuer's, every new certificate may look more than half spent.
    if let received = receivedAt[name], received <= now, now - received < (leaf.notAfter - received) / 2 { return false }
    let share = jitter[name] ?? generator.unit()
    jitter[name] = share
    return now >= leaf.renewalTime(jitter: share)
  }

  /// Has all certificates verified again, for when the trusted authorities change and the bundle's version does not.
  mutating func judgeAgain() { judgedUnder = [:] }

  mutating func renewed(_ name: String, epoch: UInt64, at now: Int64? = nil) {
    jitter[name] = nil
    receivedAt[name] = now
    issuedUnder[name] = epoch
  }
}
