import HTTPCodec
import Primitives

extension CheckResponse.Changes {
  public var changesRequest: Bool {
    !(requestFields.isEmpty && removedFields.isEmpty && queries.isEmpty && removedQueries.isEmpty)
  }

  /// Applies an authorizer's changes to a request. Framing headers and node-to-node headers cannot be changed.
  public func apply(to head: inout RequestHead) {
    for field in requestFields where field.action == .overwrite { head.headers.removeOtherSpellings(of: field.name) }
    for field in requestFields where field.action != .append && field.isDue(in: head.headers) {
      head.replace(field.name, with: field.value)
    }
    for field in requestFields where field.action == .append { head.append(field.value, to: field.name) }
    for name in removedFields {
      if let name = HeaderName(bytes: name), name.known.isForAuthorizers { head.headers.remove(name) }
    }
    guard !queries.isEmpty || !removedQueries.isEmpty else { return }
    head.setTarget(path: head.headers.copy(head.path), query: query(after: head.query.map { head.headers.copy($0) } ?? []))
  }

  /// The query string after the authorizer's changes. Parameters keep their order, and new ones are appended.
  private func query(after old: [UInt8]) -> [UInt8]? {
    var parts = old.isEmpty ? [] : old.split(separator: ASCII.ampersand, omittingEmptySubsequences: false).map { Array($0) }
    func remove(_ name: [UInt8]) { parts.removeAll { $0.prefix { $0 != ASCII.equals }.elementsEqual(name) } }
    for parameter in queries {
      let name = Self.escaped(parameter.name)
      let at = parts.firstIndex { $0.prefix { $0 != ASCII.equals }.elementsEqual(name) } ?? parts.count
      remove(name)
      parts.insert(name + [ASCII.equals] + Self.escaped(parameter.value), at: min(at, parts.count))
    }
    for name in removedQueries { remove(Self.escaped(name)) }
    return parts.isEmpty ? nil : Array(parts.joined(separator: [ASCII.ampersand]))
  }

  /// Percent-encodes the bytes that a query parameter cannot contain, leaving existing escapes unchanged.
  private static func escaped(_ text: [UInt8]) -> [UInt8] {
    var out: [UInt8] = []
    for byte in text {
      if byte <= ASCII.space || byte >= ASCII.delete
        || [ASCII.quote, ASCII.hash, ASCII.ampersand, ASCII.lessThan, ASCII.greaterThan].contains(byte)
      {
        PercentEscape.append(byte, to: &out)
      } else {
        out.append(byte)
      }
    }
    return out
  }
}

extension CheckResponse.Field {
  /// Writes the field into a response.
  public func apply(to headers: inout HeaderBlock) {
    guard let known = HeaderName(bytes: name), !known.known.isFraming, isDue(in: headers) else { return }
    if action != .append { headers.remove(known) }
    headers.add(known, value)
  }

  /// Whether the field is to be written. `addIfAbsent` and `overwriteIfPresent` depend on the headers that are there.
  fileprivate func isDue(in headers: HeaderBlock) -> Bool {
    if action == .append || action == .overwrite { return true }
    // Pseudo-headers have no `HeaderName`, and are always present.
    let isPresent = HeaderName(bytes: name).map { $0.known == .host || headers.value($0) != nil } ?? true
    return isPresent == (action == .overwriteIfPresent)
  }
}

extension RequestHead {
  fileprivate mutating func replace(_ name: [UInt8], with value: [UInt8]) {
    if name.elementsEqual("host".utf8) || name.elementsEqual(":authority".utf8) {
      setAuthority(value)
    } else if name.elementsEqual(":path".utf8) {
      let mark = value.firstIndex(of: ASCII.questionMark)
      setTarget(path: Array(value[..<(mark ?? value.endIndex)]), query: mark.map { Array(value[($0 + 1)...]) })
    } else if let name = HeaderName(bytes: name), name.known.isForAuthorizers {
      headers.set(name, value)
    }
  }

  /// Appending to a missing header does not create it (Envoy, `ext_authz`).
  fileprivate mutating func append(_ value: [UInt8], to name: [UInt8]) {
    guard let known = HeaderName(bytes: name), known.known.isForAuthorizers else { return }
    var cursor = 0
    var values: [[UInt8]] = []
    while let old = nextHeader(named: known.bytes, from: &cursor) { values.append(headers.copy(old)) }
    if !values.isEmpty { headers.set(known, Array((values + [value]).joined(separator: [ASCII.comma]))) }
  }
}

extension KnownHeader {
  var isForAuthorizers: Bool {
    switch self {
    case .host, .notProcessed, .meshSource, .meshService, .headerCase, .expect: false
    default: !isFraming
    }
  }
}
