/// The blocks of a PEM text (RFC 7468), parsed leniently because editors, shells and web pages alter such text.
///
/// The parser accepts every encoding and line ending that `SavedText` does, indentation, text around the blocks, files
/// concatenated without a newline, and a block folded into one line. A block can begin only at the start of a line or directly
/// after another block, so a block that is commented out is ignored.
public struct PEMText: Sendable {
  public enum Kind: String, Sendable {
    case certificate
    case privateKey = "private key"
    case revocationList = "revocation list"
  }

  private struct Block: Sendable {
    let label: String
    /// The `Proc-Type` and `DEK-Info` lines, which only an encrypted key in OpenSSL's traditional format has.
    var headers: [UInt8] = []
    var digits: [UInt8] = []
    var isClosed: Bool = false

    var kind: Kind? {
      if label == "CERTIFICATE" || label == "X509 CERTIFICATE" { return .certificate }
      if label == "X509 CRL" { return .revocationList }
      return label.hasSuffix("PRIVATE KEY") ? .privateKey : nil
    }

    var isEncrypted: Bool { !headers.isEmpty || label == "ENCRYPTED PRIVATE KEY" }
    var isWhole: Bool { isClosed && !digits.isEmpty && digits.allSatisfy(PEMText.isDigit) }
  }

  private static let dashes: [UInt8] = Array("-----".utf8)
  private static let begin: [UInt8] = Array("-----BEGIN".utf8)
  private static let end: [UInt8] = Array("-----END".utf8)
  private static let digitsPerLine: Int = 64

  private var blocks: [Block] = []
  private let isBinary: Bool

  public init(_ saved: [UInt8]) {
    // A certificate, a key and a PKCS #12 file all begin with the tag of a sequence and a length of several bytes.
    isBinary = saved.count > 1 && saved[0] == 0x30 && saved[1] & 0x80 != 0
    // The blocks are ASCII, so a comment in an unknown encoding does no harm.
    let text: [UInt8] = (try? SavedText.utf8(saved)) ?? saved
    var open: Block?
    for line in text.split(whereSeparator: { $0 == ASCII.newline || $0 == ASCII.carriageReturn }) { read(line, into: &open) }
    if let open { blocks.append(open) }
  }

  /// Whether a field that takes either a path or PEM holds PEM.
  public static func isInline(_ text: String) -> Bool { text.utf8.starts(with: begin) }

  /// The blocks as standard PEM, without surrounding text. `isInline` is true for the result, even if there is no block.
  public var inline: String { blocks.isEmpty ? "-----BEGIN " : String(decoding: Self.text(of: blocks), as: UTF8.self) }

  /// Returns the blocks of one kind as standard PEM.
  public func text(of kind: Kind) -> [UInt8] { Self.text(of: blocks.filter { $0.kind == kind }) }

  /// The certificates and revocation lists as standard PEM. A CA's file may also hold its private key, which is left out.
  public var trustText: [UInt8] { text(of: .certificate) + text(of: .revocationList) }

  /// Returns why the text has no usable block of this kind, or nil if it has one. The contents of the blocks are not decoded.
  public func problem(wanting kind: Kind) -> PEMProblem? {
    let wanted: [Block] = blocks.filter { $0.kind == kind }
    guard let first = wanted.first else {
      if let other = blocks.lazy.compactMap(\.kind).first { return .otherKind(other, wanted: kind) }
      if let other = blocks.first { return .otherLabel(other.label, wanted: kind) }
      return isBinary ? .binary(wanted: kind) : .noBlock(wanted: kind)
    }
    if kind == .privateKey, first.isEncrypted { return .encrypted }
    // Only the first key of a file is used.
    let used: [Block] = kind == .privateKey ? [first] : wanted
    return used.firstIndex { !$0.isWhole }.map { .damaged(kind, number: $0 + 1) }
  }

  /// Reads one line, which may hold several markers and runs of digits. `open` is the block that has begun and not yet ended.
  private mutating func read(_ line: ArraySlice<UInt8>, into open: inout Block?) {
    var rest: ArraySlice<UInt8> = line
    while !rest.isEmpty {
      rest = rest.drop(while: Self.isBlank)
      if rest.starts(with: Self.begin) {
        if let unclosed = open { blocks.append(unclosed) }
        open = Block(label: Self.takeLabel(after: Self.begin, from: &rest))
      } else if open == nil {
        return
      } else if rest.starts(with: Self.end), var block = open.take() {
        block.isClosed = Self.takeLabel(after: Self.end, from: &rest) == block.label
        blocks.append(block)
      } else if rest.starts(with: "Proc-Type:".utf8) || rest.starts(with: "DEK-Info:".utf8) {
        open?.headers += Array(rest) + [ASCII.newline]
        return
      } else {
        // A hyphen that begins no marker is kept, so that the block counts as damaged.
        let stop: Int = rest.dropFirst().firstIndex(of: ASCII.hyphen) ?? rest.endIndex
        open?.digits += rest[..<stop].filter { !Self.isBlank($0) }
        rest = rest[stop...]
      }
    }
  }

  private static func takeLabel(after marker: [UInt8], from rest: inout ArraySlice<UInt8>) -> String {
    let label: ArraySlice<UInt8> = rest.dropFirst(marker.count).prefix { $0 != ASCII.hyphen }
    rest = rest[label.endIndex...].dropFirst(dashes.count)
    return String(decoding: label.trimming(while: isBlank), as: UTF8.self)
  }

  private static func text(of blocks: [Block]) -> [UInt8] {
    var text: [UInt8] = []
    for block in blocks {
      text += "-----BEGIN \(block.label)-----\n".utf8
      if !block.headers.isEmpty { text += block.headers + [ASCII.newline] }
      for start in stride(from: 0, to: block.digits.count, by: digitsPerLine) {
        text += block.digits[start...].prefix(digitsPerLine)
        text.append(ASCII.newline)
      }
      if block.isClosed { text += "-----END \(block.label)-----\n".utf8 }
    }
    return text
  }

  /// Outside ASCII, a byte belongs to a byte-order mark or to a space that was pasted from a page. OpenSSL skips those too.
  private static func isBlank(_ byte: UInt8) -> Bool { byte <= ASCII.space || byte >= 0x80 }

  private static func isDigit(_ byte: UInt8) -> Bool {
    switch byte {
    case ASCII.upperA...ASCII.upperZ, ASCII.lowerA...ASCII.lowerZ, ASCII.zero...ASCII.nine: true
    case ASCII.plus, ASCII.slash, ASCII.equals: true
    default: false
    }
  }
}

/// Why a file or a value is not the PEM that it should be. The description follows its name and a colon, and quotes no secret.
public enum PEMProblem: Hashable, Sendable, CustomStringConvertible {
  case noBlock(wanted: PEMText.Kind)
  case binary(wanted: PEMText.Kind)
  case otherKind(PEMText.Kind, wanted: PEMText.Kind)
  case otherLabel(String, wanted: PEMText.Kind)
  case encrypted
  /// The blocks of a kind are counted from one.
  case damaged(PEMText.Kind, number: Int)

  public var description: String {
    switch self {
    case .noBlock(let wanted): "it holds no \(wanted.rawValue) in PEM: no line begins with -----BEGIN"
    case .binary(let wanted):
      "it is binary (DER or PKCS #12), and has to be PEM; convert DER with: openssl \(wanted.tool) -inform der -in FILE, "
        + "or PKCS #12 with: openssl pkcs12 -nodes -in FILE"
    case .otherKind(let found, let wanted): "it holds a \(found.rawValue), where a \(wanted.rawValue) belongs"
    case .otherLabel(let label, let wanted):
      "it holds \(label.count <= 40 ? label : "something else"), where a \(wanted.rawValue) belongs"
    case .encrypted: "the key is encrypted; write it without a passphrase: openssl pkey -in FILE -out plain.pem"
    case .damaged(let kind, let number):
      "\(kind.rawValue) \(number) in it is cut short or damaged: base64 has to follow -----BEGIN, up to a matching -----END"
    }
  }
}

extension PEMText.Kind {
  fileprivate var tool: String {
    switch self {
    case .certificate: "x509"
    case .privateKey: "pkey"
    case .revocationList: "crl"
    }
  }
}
