import HTTPCodec
import Primitives

typealias HeaderPair = (name: [UInt8], value: [UInt8])

/// Headers or trailers as filters see them: lower-case names, with HTTP/2's pseudo-headers first.
///
/// Changes to framing headers and mesh-internal headers are ignored, because only the proxy writes them.
final class HeaderMap {
  private enum StartLine {
    case none
    case request(authority: Range<Int>, path: Range<Int>, method: Range<Int>, scheme: Range<Int>)
    case response(status: Int)
  }

  private struct Pseudo {
    let name: String
    var original: Range<Int> = 0..<0
    var replacement: [UInt8]?
  }

  private(set) var block: HeaderBlock
  private let startLine: StartLine
  /// Built lazily, since many filters read no headers.
  private lazy var pseudo: [Pseudo] =
    switch startLine {
    case .none: []
    case .request(let authority, let path, let method, let scheme):
      [
        Pseudo(name: ":authority", original: authority), Pseudo(name: ":path", original: path),
        Pseudo(name: ":method", original: method), Pseudo(name: ":scheme", original: scheme),
      ]
    case .response(let status): [Pseudo(name: ":status", replacement: Array(String(status).utf8))]
    }
  private(set) var isChanged = false
  /// The reason phrase of a response to an HTTP/1 client.
  var reasonPhrase: [UInt8]?

  init(_ block: HeaderBlock = HeaderBlock()) {
    self.block = block
    startLine = .none
  }

  init(_ head: RequestHead) {
    block = head.headers
    startLine = .request(authority: head.authority, path: head.target, method: head.methodName, scheme: head.scheme)
  }

  init(_ head: ResponseHead) {
    block = head.headers
    startLine = .response(status: head.status)
  }

  var count: Int {
    let pseudoCount =
      switch startLine {
      case .none: 0
      case .request: 4
      case .response: 1
      }
    return pseudoCount + block.fields.count(where: Self.isShown)
  }

  var pairs: [HeaderPair] {
    pseudo.map { (Array($0.name.utf8), value(of: $0)) }
      + block.fields.filter(Self.isShown).map { (block.copy($0.name).map(ASCII.lowercased), block.copy($0.value)) }
  }

  func values(_ name: [UInt8]) -> [[UInt8]] {
    if let index = pseudoIndex(name) { return [value(of: pseudo[index])] }
    return block.fields.filter { field in
      Self.isShown(field) && field.name.count == name.count
        && block.bytes[field.name].elementsEqual(name) { ASCII.lowercased($0) == ASCII.lowercased($1) }
    }.map { block.copy($0.value) }
  }

  /// All values, with commas between them.
  func value(_ name: some Sequence<UInt8>) -> [UInt8]? {
    let all = values(Array(name))
    return all.count > 1 ? Array(all.joined(separator: ",".utf8)) : all.first
  }

  /// A header's values as Envoy presents them: those of its "inline headers" are joined into one.
  func envoyValues(_ name: [UInt8]) -> [[UInt8]] {
    let all = values(name)
    guard all.count > 1, Self.inlineNames.contains(String(decoding: name, as: UTF8.self).lowercased()) else { return all }
    return [Array(all.joined(separator: ",".utf8))]
  }

  private static let inlineNames: Set<String> = [
    "accept", "accept-encoding", "authentication", "authorization", "cache-control", "content-encoding", "content-type",
    "grpc-timeout", "if-match", "if-modified-since", "if-none-match", "if-range", "origin", "pragma", "referer", "user-agent",
    "via", "x-client-trace-id", "x-forwarded-client-cert", "x-forwarded-for", "x-forwarded-host", "x-forwarded-port",
    "x-forwarded-proto", "x-request-id",
  ]

  /// Sets a header. Returns false if the header is invalid or the map is full.
  func set(_ name: [UInt8], _ value: [UInt8], appending: Bool = false) -> Bool {
    guard name.count <= FilterLimits.nameBytes, block.bytes.count + value.count <= FilterLimits.headerBytes,
      block.fields.count < FilterLimits.headerFields
    else { return false }
    isChanged = true
    if let index = pseudoIndex(name) {
      pseudo[index].replacement = value
      return true
    }
    guard let name = HeaderName(bytes: name) else { return false }
    // A change to a header that only the proxy writes is ignored, but is no error.
    if name.known.isSetByProxy { return true }
    return appending ? block.add(name, value) : block.set(name, value)
  }

  func remove(_ name: [UInt8]) {
    guard let name = HeaderName(bytes: name), !name.known.isSetByProxy else { return }
    isChanged = true
    block.remove(name)
  }

  func replaceAll(with pairs: [HeaderPair]) -> Bool {
    isChanged = true
    block.removeAll { field, _ in !field.known.isSetByProxy }
    return pairs.allSatisfy { set($0.name, $0.value, appending: true) }
  }

  /// Writes the changes into the head that the map was made of. False when the request line has become invalid.
  func apply(to head: inout RequestHead, _ options: @autoclosure () -> RequestParser.Options) -> Bool {
    guard isChanged else { return true }
    head.headers = block
    guard pseudo.contains(where: { $0.replacement != nil }), let method = value(":method".utf8),
      let target = value(":path".utf8), let authority = value(":authority".utf8)
    else { return true }
    return head.rewrite(method: method, target: target, authority: authority, options())
  }

  /// False when the status has become invalid.
  func apply(to head: inout ResponseHead) -> Bool {
    defer { if let reasonPhrase { head.rewrite(reasonPhrase: reasonPhrase) } }
    guard isChanged else { return true }
    guard let status = value(":status".utf8).flatMap({ parseDecimal($0, max: 999) }), status >= 200 else { return false }
    head.headers = block
    if status != head.status { head.rewrite(status: Int(status)) }
    return true
  }

  private func value(of field: Pseudo) -> [UInt8] { field.replacement ?? block.copy(field.original) }

  private func pseudoIndex(_ name: [UInt8]) -> Int? {
    if name.lazy.map(ASCII.lowercased).elementsEqual("host".utf8) { return pseudo.firstIndex { $0.name == ":authority" } }
    return name.first == UInt8(ascii: ":") ? pseudo.firstIndex { $0.name.utf8.elementsEqual(name) } : nil
  }

  private static func isShown(_ field: HeaderField) -> Bool { !field.isRemoved && field.known != .host }
}

extension KnownHeader {
  var isSetByProxy: Bool {
    switch self {
    case .host, .expect, .keepAlive, .proxyConnection, .notProcessed, .meshSource, .meshService, .headerCase, .reasonPhrase:
      true
    default: isFraming
    }
  }
}

extension [HeaderPair] {
  func first(named name: String) -> [UInt8]? { first { $0.name.elementsEqual(name.utf8) }?.value }

  /// The fields that a filter may put into a message of its own, with lower-case names.
  var ordinaryFields: [HeaderPair] {
    compactMap { pair in
      guard pair.name.count <= FilterLimits.nameBytes, let name = HeaderName(bytes: pair.name), !name.known.isSetByProxy else {
        return nil
      }
      return (name.bytes, pair.value)
    }
  }
}
