import Primitives

/// Deduplicates repeated failures by subject. Each cause is reported once, and only if it persists.
struct ErrorDeduplicator {
  private struct Trouble {
    var text: String
    let since = ContinuousClock.now
    var reported: String?

    /// Whether the failure is old enough to report. Short ones are to be expected at the start and while a role moves.
    var lasts: Bool { since.duration(to: .now) > .seconds(3) }
  }

  private var all: [String: Trouble] = [:]

  var isEmpty: Bool { all.isEmpty }

  subscript(name: String) -> String? { all[name]?.text }

  /// The persistent failures as one message; nil if there are none.
  var lasting: String? {
    let texts = all.sorted { $0.key < $1.key }.map(\.value).filter(\.lasts).map(\.text)
    return texts.isEmpty ? nil : texts.joined(separator: "; ")
  }

  /// Records a failure. Returns whether it is time to report it.
  mutating func note(_ name: String, _ text: String) -> Bool {
    var trouble = all[name] ?? Trouble(text: text)
    trouble.text = text
    let isNews = trouble.reported != text && trouble.lasts
    if isNews { trouble.reported = text }
    all[name] = trouble
    return isNews
  }

  mutating func end(_ name: String) { all[name] = nil }
}
