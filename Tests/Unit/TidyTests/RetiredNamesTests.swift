import Testing

/// Private words that the code once had for concepts that the field has its own terms for.
@Suite struct RetiredNamesTests {
  /// Retired name → the name to use.
  static let names: [String: String] = [
    "Reception": "InboundAdmission", "Departure": "EgressAdmission", "leavingPolicies": "egressPolicies",
    "Inquiry": "PendingCheck", "asksOthers": "hasExternalAuthorization", "CallsUnderWay": "Reauthorization",
    "heed": "reauthorize", "Caller": "DownstreamConnectionInfo", "CallFacts": "PolicyAttributes", "beginTry": "beginAttempt",
    "TryOutcome": "AttemptOutcome", "hurry": "refreshNow", "ProxySurvey": "ProxyFanOut", "CallByNeed": "Lazy",
    "draws": "random", "patience": "timeout", "TrialCourt": "TrialController", "TrialWitness": "TrialParticipant",
    "TrialDesk": "TrialHandlers", "LoginDesk": "SharedLoginState", "SitePicture": "SiteSnapshot",
    "SiteNews": "SiteAdvertisement", "DocumentNews": "Notice",
  ]

  /// Retired end of a name → the kind of name to use.
  static let suffixes: [String: String] = [
    "Keeper": "the type's job, as in SnapshotPublisher, CertificateManager, JWKSCache or WasmModuleLoader",
    "Patience": "…Timeout or …GracePeriod",
  ]

  /// The names in a line of code. The sentences that name tests, in backticks, are prose.
  private static func identifiers(in code: Substring) -> [Substring] {
    if code.contains("func `") { return [] }
    return code.split { !$0.isLetter && !$0.isNumber && $0 != "_" }
  }

  private func check(_ token: String, instead: String, matches: (Substring) -> Bool) {
    for file in SourceTree.files where file.has(token) {
      for (number, text) in file.code where text.contains(token) {
        guard let name = Self.identifiers(in: text).first(where: matches) else { continue }
        Issue.record("\(file.path):\(number): the name '\(name)' is retired; use \(instead)")
      }
    }
  }

  @Test func `no code has a retired name`() {
    for (name, instead) in Self.names { check(name, instead: instead) { $0 == name } }
    for (suffix, instead) in Self.suffixes { check(suffix, instead: instead) { $0.hasSuffix(suffix) } }
  }

  @Test func `format operators are not called commands`() {
    #expect(!SourceTree.files.contains { $0.path.hasPrefix("Sources/Libraries/Base/Telemetry/Commands/") })
  }
}
