import Admin

extension AdminClient {
  /// Under nil are those that have not told theirs in time.
  func liveNodesByVersion(among members: [MemberInfo]) -> [String?: [String]] {
    let deadline = ContinuousClock.now + CheckLimits.versionsTimeout
    return Dictionary(grouping: members.filter { $0.state == "alive" }.map(\.name)) { name in
      ContinuousClock.now < deadline ? version(ofPeer: name) : nil
    }
  }

  /// Warns of the live nodes that are too old for a feature of 0.3.0.
  func warnOfOlderNodes(_ consequence: String) {
    let older = liveNodesByVersion(among: (try? call(AdminAPI.members)) ?? []).filter { version, _ in
      version?.split(separator: ".").compactMap { Int($0) }.lexicographicallyPrecedes([0, 3]) == true
    }.flatMap(\.value).sorted()
    guard !older.isEmpty else { return }
    Terminal.errorLine(
      Terminal.styled("warning: ", .yellow) + "upgrade \(older.joined(separator: ", ")) to 0.3.0; until then \(consequence)")
  }

  /// From the peer's report for `diagnose`, which earlier versions give, too.
  private func version(ofPeer name: String) -> String? {
    let report = try? call(AdminAPI.diagnosis, query: "part=state&node=\(name)", timeout: CheckLimits.connectTimeout)
    let lines = report?.files.first { $0.name == "status.yaml" }?.text.split(separator: "\n")
    let key = "version: "
    return lines?.first { $0.hasPrefix(key) }.map { String($0.dropFirst(key.count)).filter { !"\"'".contains($0) } }
  }
}
