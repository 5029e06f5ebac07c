/// Why a name was refused, in words for the person who wrote it.
public struct NameError: Error, Hashable, Sendable, CustomStringConvertible {
  public let description: String
  public init(_ description: String) { self.description = description }
}

/// A lower-case DNS label (RFC 1123): 1–63 bytes of `a-z`, `0-9` and `-`, not starting or ending with `-`.
///
/// Names of nodes, namespaces, services, workloads and accounts are labels, so comparing them compares bytes.
public struct DNSLabel: Hashable, Comparable, Sendable, Codable, CustomStringConvertible {
  public let string: String
  public static let bytesMax = 63

  public init(_ string: String) throws(NameError) {
    let bytes = string.utf8
    guard !bytes.isEmpty else { throw NameError("a name must not be empty") }
    guard bytes.count <= Self.bytesMax else {
      throw NameError("'\(string.prefix(80))' has \(bytes.count) bytes; a name has at most \(Self.bytesMax)")
    }
    guard bytes.allSatisfy({ ASCII.isLowerAlphanumeric($0) || $0 == ASCII.hyphen }),
      bytes.first != ASCII.hyphen, bytes.last != ASCII.hyphen
    else {
      throw NameError(
        "'\(string)' is not a name: use lower-case letters, digits and '-', starting and ending with a letter or digit")
    }
    self.string = string
  }

  public init(from decoder: any Decoder) throws {
    try self.init(decoder.singleValueContainer().decode(String.self))
  }
  public func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(string)
  }

  public static func < (a: DNSLabel, b: DNSLabel) -> Bool {
    // For ASCII, string order equals byte order, so compare the strings directly.
    a.string < b.string
  }
  public var description: String { string }
}

/// The name of one mesh-node process, unique in its cluster.
public typealias NodeName = DNSLabel
