import Primitives
import Telemetry

/// A caller and a service, as one end of their calls counts them.
public struct TrialPair: Hashable, Sendable, Codable, Comparable {
  public typealias Party = RefusedCall.Party

  public enum Side: UInt8, CaseIterable, Sendable, Codable {
    /// At the node of the calling workload.
    case sent
    /// At a gateway, which is the caller.
    case gateway
    /// At the node of the called workload.
    case received
  }

  /// In place of the service, for requests that ended before a route led to one.
  public static let nowhere = Party(name: "")

  public let side: Side
  public let caller: Party
  public let called: Party

  public init(_ side: Side, from caller: Party, to called: Party) {
    self.side = side
    self.caller = caller
    self.called = called
  }

  public static func < (a: TrialPair, b: TrialPair) -> Bool {
    (a.side.rawValue, a.caller.id, a.called.id) < (b.side.rawValue, b.caller.id, b.called.id)
  }

  var text: String {
    called == Self.nowhere ? "\(caller.id) before any destination" : "\(caller.id) → \(called.id)"
  }

  /// Formats the pairs for a message; nil if there are none. A call counted at both ends is listed once.
  static func list(_ pairs: [TrialPair], besides further: Int) -> String? {
    let names = Set(pairs.map(\.text)).sorted()
    let more = max(0, names.count - TrialLimits.namedPairsMax) + further
    guard !names.isEmpty else { return more > 0 ? "\(more) pairs" : nil }
    return names.prefix(TrialLimits.namedPairsMax).joined(separator: ", ") + (more > 0 ? " and \(more) more" : "")
  }

  /// Whether both names are short enough to store. They may not be, since a client can choose the host that it calls.
  var fitsRecord: Bool { [caller, called].allSatisfy { $0.id.utf8.count <= TrialScope.textBytesMax } }

  func encode(to writer: inout ByteWriter) {
    writer.uint8(side.rawValue)
    for text in [caller.namespace, caller.name, called.namespace, called.name] { writer.string(text) }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    let side: Side = try reader.choice()
    var texts: [String] = []
    for _ in 0..<4 { texts.append(try reader.string(max: TrialScope.textBytesMax)) }
    self.init(side, from: Party(namespace: texts[0], name: texts[1]), to: Party(namespace: texts[2], name: texts[3]))
  }
}

/// The calls that a change concerns. It chooses the trial nodes and says which requests count as evidence; all pairs are judged.
public struct TrialScope: Hashable, Sendable {
  /// An empty text matches any.
  public struct Pattern: Hashable, Sendable, Codable {
    let side: TrialPair.Side
    let callerNamespace: String
    let namespace: String
    let name: String

    public init(_ side: TrialPair.Side, from callerNamespace: String = "", to namespace: String = "", _ name: String = "") {
      self.side = side
      self.callerNamespace = callerNamespace
      self.namespace = namespace
      self.name = name
    }

    fileprivate var texts: [String] { [callerNamespace, namespace, name] }

    func matches(_ pair: TrialPair) -> Bool {
      guard side == pair.side, callerNamespace.isEmpty || callerNamespace == pair.caller.namespace else { return false }
      // Also match requests that reach no service, since the route may respond directly or no longer match.
      if pair.called == TrialPair.nowhere { return true }
      return (namespace.isEmpty || namespace == pair.called.namespace) && (name.isEmpty || name == pair.called.name)
    }
  }

  /// The maximum length of a DNS name.
  fileprivate static let textBytesMax: Int = 253

  let patterns: [Pattern]

  public init(_ all: some Sequence<Pattern>) {
    let patterns = Set(all)
    let fits =
      patterns.count <= TrialLimits.patternsMax
      && patterns.allSatisfy { $0.texts.allSatisfy { $0.utf8.count <= Self.textBytesMax } }
    self.patterns = (fits ? patterns : Set(patterns.map { Pattern($0.side) })).sorted { a, b in
      (a.side.rawValue, a.callerNamespace, a.namespace, a.name) < (b.side.rawValue, b.callerNamespace, b.namespace, b.name)
    }
  }

  public func contains(_ pair: TrialPair) -> Bool { patterns.contains { $0.matches(pair) } }

  func encode(to writer: inout ByteWriter) {
    writer.count(patterns.count)
    for pattern in patterns {
      writer.uint8(pattern.side.rawValue)
      for text in pattern.texts { writer.string(text) }
    }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    let patterns: [Pattern] = try reader.list(max: TrialLimits.patternsMax) { reader throws(ByteError) in
      let side: TrialPair.Side = try reader.choice()
      var texts: [String] = []
      for _ in 0..<3 { texts.append(try reader.string(max: Self.textBytesMax)) }
      return Pattern(side, from: texts[0], to: texts[1], texts[2])
    }
    self.init(patterns)
  }
}
