/// Failures of attempts that repeat, by their subject. Each cause is said once, and only when it lasts.
struct Troubles {
  private struct Trouble {
    var text: String
    let since = ContinuousClock.now
    var reported: String?

    /// Younger failures are not spoken of: at the start, and while a role moves, they are to be expected.
    var lasts: Bool { since.duration(to: .now) > .seconds(3) }
  }

  private var all: [String: Trouble] = [:]

  var isEmpty: Bool { all.isEmpty }

  subscript(name: String) -> String? { all[name]?.text }

  /// Nil when there is no failure, or it has only just begun.
  var lasting: String? {
    let texts = all.sorted { $0.key < $1.key }.map(\.value).filter(\.lasts).map(\.text)
    return texts.isEmpty ? nil : texts.joined(separator: "; ")
  }

  /// Whether it is time to tell of this failure.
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
