import Primitives

/// The parameters of a query, percent-decoded; the first of equal names counts.
package struct QueryParameters {
  private var values: [String: String] = [:]

  package init(_ query: String?) {
    for pair in (query ?? "").split(separator: "&") {
      let parts = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      guard let name = parts.first.map(String.init), values[name] == nil else { continue }
      values[name] = parts.count > 1 ? String(decoding: PercentEscape.decoded(parts[1].utf8), as: UTF8.self) : ""
    }
  }

  package subscript(_ name: String) -> String? { values[name] }
}
