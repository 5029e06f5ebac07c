import Consensus
import Networking
import Primitives
import Transport

/// Logs link events: state changes at once, failures only if they persist, and each cause only once.
actor LinkLog {
  private struct Trouble {
    let since: ContinuousClock.Instant
    var cause: String
    var text: String
    var said: String?
  }

  private let log: NodeLog
  /// By node, or by address where no node is known.
  private var troubles: [String: Trouble] = [:]
  /// The last logged clock skew of each node, which is measured again on every link attempt.
  private var clockLeads: [NodeName: Int64] = [:]

  /// Nodes that start together briefly fail to reach each other, which is not worth logging.
  private static let gracePeriod: Duration = .seconds(3)

  init(_ log: NodeLog) { self.log = log }

  func note(_ event: LinkEvent) {
    switch event {
    case .introduced(let node, _, _): log.info("\(node) authenticated with the join secret")
    case .joining(let node, let token, _, let address):
      log.info("\(node) at \(address) authenticated with the join token \(JoinTokenID(token))")
    case .clockDiffers(let node, 0):
      clockLeads[node] = nil
      log.info("the clock of \(node) agrees with this node's again")
    case .clockDiffers(let node, let seconds):
      // Say nothing if the skew is about what was logged last. Halving keeps the difference from overflowing.
      if let said = clockLeads[node], (said / 2 - seconds / 2).magnitude < UInt64(LinkLimits.clockToleranceSeconds) { return }
      clockLeads[node] = seconds
      log.warning(
        "the clock of \(node) is \(abs(seconds)) s \(seconds > 0 ? "ahead of" : "behind") this node's; "
          + "certificates may be refused: let both follow one time server")
    case .up(let node, _, _, let address):
      troubles[node.string] = nil
      log.info("link to \(node) at \(address) is up")
    case .down(let node, _, let text): log.info("link to \(node) ended: \(text)")
    case .leaving(let node, let reason): log.info("\(node) closes its link: \(reason)")
    case .refused(let rejection, _, let node, let address, let text):
      trouble(Self.key(node, address), "\(rejection)", text)
    case .failed(let node, let address, let text):
      trouble(Self.key(node, address), text, node.map { "no link to \($0) at \(address): \(text)" } ?? "\(address): \(text)")
    }
  }

  /// The key omits the port, since a caller's source port changes with each attempt.
  private static func key(_ node: NodeName?, _ address: SocketAddress) -> String {
    node?.string ?? address.ip.map { "\($0)" } ?? "\(address)"
  }

  private func trouble(_ key: String, _ cause: String, _ text: String) {
    if troubles[key] == nil {
      if troubles.count >= LogLimits.linkTroublesMax { troubles = [:] }
      troubles[key] = Trouble(since: .now, cause: cause, text: text)
      Task {
        try? await Task.sleep(for: Self.gracePeriod)
        say(key)
      }
      return
    }
    troubles[key]?.cause = cause
    troubles[key]?.text = text
    if let since = troubles[key]?.since, since.duration(to: .now) >= Self.gracePeriod { say(key) }
  }

  private func say(_ key: String) {
    guard let trouble = troubles[key], trouble.said != trouble.cause else { return }
    troubles[key]?.said = trouble.cause
    log.warning(trouble.text)
  }
}
