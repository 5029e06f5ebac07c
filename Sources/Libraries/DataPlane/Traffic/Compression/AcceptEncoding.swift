import Primitives
import SnapshotModel

/// The content codings that a client accepts, with their weights (RFC 9110 12.5.3).
public struct AcceptEncoding: Sendable, Hashable {
  private struct Element: Hashable {
    let coding: String
    /// The q-value, in thousandths.
    let weight: Int
  }

  private var elements: [Element] = []

  /// An element with a malformed weight is left out.
  public init(_ field: [UInt8]) {
    for element in field.split(separator: UInt8(ascii: ",")).prefix(TrafficLimits.acceptedCodingsMax) {
      let parts = element.split(separator: UInt8(ascii: ";"), omittingEmptySubsequences: false).map(Self.token)
      guard let weight = parts.count > 1 ? Self.weight(parts[1]) : 1000 else { continue }
      elements.append(Element(coding: parts[0] == "x-gzip" ? "gzip" : parts[0], weight: weight))
    }
  }

  /// The compressor with the highest weight; among equals that of the highest precedence, else the one that the client names first. Nil where the
  /// client accepts none of them, or weighs `identity` higher.
  public func choose(among offered: [Compressor]) -> Compressor? {
    var best: (rank: (Int, Int, Int), compressor: Compressor)?
    for compressor in offered {
      guard let place = place(of: compressor.library.coding) ?? place(of: "*"), elements[place].weight > 0 else { continue }
      let rank = (elements[place].weight, compressor.precedence, -place)
      if best.map({ $0.rank < rank }) ?? true { best = (rank, compressor) }
    }
    guard let best else { return nil }
    let identityWeight = place(of: "identity").map { elements[$0].weight } ?? 0
    guard best.rank.0 >= identityWeight else { return nil }
    return best.compressor
  }

  private func place(of coding: String) -> Int? { elements.firstIndex { $0.coding == coding } }

  /// In lower case, without blanks.
  static func token(_ bytes: ArraySlice<UInt8>) -> String {
    String(decoding: bytes.filter { $0 != ASCII.space && $0 != ASCII.tab }.map(ASCII.lowercased), as: UTF8.self)
  }

  private static func weight(_ parameter: String) -> Int? {
    guard parameter.hasPrefix("q="), let value = Double(parameter.dropFirst(2)), (0...1).contains(value) else { return nil }
    return Int((value * 1000).rounded())
  }
}
