import Networking
import Primitives

/// A member whose certificate is not valid by this node's clock. It gets no link, but has proved its key, so its reported time is
/// trusted and its attempts are not rate-limited.
struct ClockSkewedPeer {
  let node: NodeName
  private let reason: CertificateError
  /// The peer's wall clock less this node's, in seconds, where the difference is worth a warning.
  private(set) var clockLead: Int64?

  /// Nil unless the chain's only fault is its validity period.
  init?(refusedFor reason: CertificateError, _ chain: [Certificate], as role: PeerRole, under bundle: TrustBundle) {
    guard reason == .expired || reason == .notYetValid, let node = bundle.identityIgnoringTime(of: chain, as: role)?.node
    else { return nil }
    self.node = node
    self.reason = reason
  }

  /// Responds to the peer's first frame with a refusal instead of a handshake.
  mutating func refuse(_ frame: Frame, wallSeconds: UInt64?) -> [LinkHandshake.Effect] {
    var refusal = LinkHandshake.Refusal(code: .untrustedCertificate, node: node, here: "\(reason)", there: "\(reason)")
    if frame.kind == .hello, let theirs = (try? LinkHello(parsing: frame.body))?.wallSeconds, let ours = wallSeconds {
      let lead = Int64(clamping: theirs) - Int64(clamping: ours)
      if lead.magnitude > UInt64(LinkLimits.clockToleranceSeconds) {
        clockLead = lead
        let words =
          "the clocks of the two nodes differ by \(lead.magnitude) s, so certificates are refused: correct the wrong one"
        refusal.here = words
        refusal.there = words
      }
    }
    let notice = LinkNotice(code: refusal.code.rawValue, text: refusal.there)
    return [.send(Frame(kind: .reject, lane: .urgent, body: notice.body)), .refuse(refusal)]
  }
}
