import Primitives

/// The result of checking a field's name and value by RFC 9113 8.2.1. An HPACK table keeps it with the field, so a repeated
/// field is checked only once.
public struct CheckedField: Sendable {
  enum Kind: UInt8, Sendable {
    case method, scheme, authority, path, protocolName, status, unknownPseudo
    case regular, withUnderscore, malformed

    var isPseudo: Bool { rawValue < Self.regular.rawValue }
  }

  enum Value: UInt8, Sendable {
    case valid
    /// RFC 9113 forbids blanks at either end, but gRPC's libraries send them, and HTTP/1 ignores them.
    case padded
    /// The value contains a control character.
    case invalid
  }

  private(set) var hash: UInt32 = 0
  private(set) var known: KnownHeader = .other
  private(set) var kind: Kind
  private(set) var value: Value = .invalid
  /// The sender has marked it as a secret, which no table may hold (RFC 7541 7.1.3).
  var isNeverIndexed: Bool = false

  init(_ kind: Kind) {
    self.kind = kind
    hash = UInt32(kind.rawValue)
  }

  init(_ field: HeaderField) {
    kind = .regular
    hash = field.hash
    known = field.known
  }

  init(name: Span<UInt8>, value: Span<UInt8>) {
    self.init(name: name)
    check(value: value)
  }

  init(name: Span<UInt8>) {
    self.init(.regular)
    if let found = KnownHeaderTable.shared.find(name, ignoring: 0) {
      (known, hash) = found
    } else if !name.isEmpty, name[0] == UInt8(ascii: ":") {
      kind = Self.pseudoKind(of: name)
    } else if let hash = HeaderName.hash(ofToken: name, allowsUppercase: false) {
      self.hash = hash
      kind = Bytes.contains(name, UInt8(ascii: "_")) ? .withUnderscore : .regular
    } else {
      kind = .malformed
    }
  }

  mutating func check(value: Span<UInt8>) {
    if value.isEmpty {
      self.value = .valid
    } else if !HeaderBlock.isFieldValue(value) {
      self.value = .invalid
    } else {
      self.value = Self.isBlank(value[0]) || Self.isBlank(value[value.count - 1]) ? .padded : .valid
    }
  }

  private static func pseudoKind(of name: Span<UInt8>) -> Kind {
    pseudoNames.first { Bytes.equal(name, $0.name) }?.kind ?? .unknownPseudo
  }

  private static let pseudoNames: [(name: [UInt8], kind: Kind)] = [
    (":method", .method), (":scheme", .scheme), (":authority", .authority), (":path", .path), (":protocol", .protocolName),
    (":status", .status),
  ].map { (name: String, kind: Kind) in (Array(name.utf8), kind) }

  private static func isBlank(_ byte: UInt8) -> Bool { byte == ASCII.space || byte == ASCII.tab }
}
