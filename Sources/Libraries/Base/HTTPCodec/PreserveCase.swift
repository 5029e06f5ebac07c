import Primitives

// Preserves the case of header names across a hop that lower-cases them (RFC 9113 8.2.1), because some old applications accept
// only one spelling.
extension HeaderBlock {
  /// Returns the header names that contain capitals, comma-separated, each in its first spelling. Removed headers are included,
  /// since their replacements need the same spelling.
  ///
  /// - Parameter limit: bytes of the whole list; names that would exceed it are left out.
  public func spellings(limit: Int) -> [UInt8] {
    var list: [UInt8] = []
    let span = bytes.span
    for (index, field) in fields.enumerated() {
      let name = span.extracting(field.name)
      guard Self.hasCapitals(name), list.count + 1 + name.count <= limit, !isNamed(before: index, span) else { continue }
      if !list.isEmpty { list.append(ASCII.comma) }
      list.append(name)
    }
    return list
  }

  /// Restores the case of header names from a list made by `spellings`. Unknown or invalid entries are ignored, so only letter
  /// case can change.
  public mutating func respell(_ list: Span<UInt8>) {
    if !list.isEmpty { noteRespelled() }
    var elements = ListElements(list.indices)
    while let element = elements.next(in: list) {
      let name = list.extracting(element)
      let hash = HeaderName.hash(name)
      for field in fields where field.hash == hash && !field.isRemoved { respell(field, name) }
    }
  }

  /// Writes every word of every name with a capital (Envoy, `proper_case_words`).
  public mutating func capitaliseNames() {
    noteRespelled()
    for field in fields where !field.isRemoved {
      var beginsWord = true
      for index in field.name {
        let byte = ASCII.lowercased(bytes[index])
        let isLetter = (0x61...0x7A).contains(byte)
        bytes[index] = beginsWord && isLetter ? byte - 0x20 : byte
        beginsWord = !ASCII.isLowerAlphanumeric(byte)
      }
    }
  }

  private mutating func respell(_ field: HeaderField, _ name: Span<UInt8>) {
    let start = field.name.lowerBound
    guard Bytes.equalIgnoringCase(bytes.span.extracting(field.name), name) else { return }
    for offset in name.indices { bytes[start + offset] = name[offset] }
  }

  /// Whether an earlier field has the same name as the field at `index`.
  private func isNamed(before index: Int, _ span: Span<UInt8>) -> Bool {
    let field = fields[index]
    for earlier in fields[..<index] where earlier.hash == field.hash {
      if Bytes.equalIgnoringCase(span.extracting(earlier.name), span.extracting(field.name)) { return true }
    }
    return false
  }

  private static func hasCapitals(_ name: Span<UInt8>) -> Bool {
    for i in name.indices where name[i] >= ASCII.upperA && name[i] <= ASCII.upperZ { return true }
    return false
  }
}

extension RequestHead {
  /// Restores the case of header names, and turns the authority back into a leading `Host` header (RFC 9110 7.2).
  public mutating func respell(_ list: Span<UInt8>) {
    if !headers.contains(.host), !list.isEmpty, let host = Self.hostName, headers.add(host, headers.copy(authority)) {
      headers.fields.insert(headers.fields.removeLast(), at: 0)
    }
    headers.respell(list)
  }

  public mutating func capitaliseNames() {
    respell(Array("Host".utf8).span)
    headers.capitaliseNames()
  }

  private static let hostName = HeaderName(.host)
}
