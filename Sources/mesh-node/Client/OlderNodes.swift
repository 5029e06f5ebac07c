import Admin

extension AdminClient {
  /// Warns of the live nodes that are too old for a feature of 0.3.0.
  func warnOfOlderNodes(_ consequence: String) {
    let deadline = ContinuousClock.now + CheckLimits.versionsTimeout
    let others = ((try? call(AdminAPI.members)) ?? []).filter { member in
      member.state == "alive" && ContinuousClock.now < deadline
        && NodeChecks.version(ofPeer: member.name, self).map { ["0.1.", "0.2."].contains(where: $0.hasPrefix) } == true
    }
    guard !others.isEmpty else { return }
    Terminal.errorLine(
      Terminal.styled("warning: ", .yellow)
        + "upgrade \(others.map(\.name).joined(separator: ", ")) to 0.3.0; until then \(consequence)")
  }
}
