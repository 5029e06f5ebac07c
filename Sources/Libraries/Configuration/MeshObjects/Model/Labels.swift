package enum Labels {
  /// Whether every selected label is present with that value; an empty selector matches.
  package static func match(_ selector: [String: String], _ labels: [String: String]) -> Bool {
    selector.allSatisfy { labels[$0.key] == $0.value }
  }
}
