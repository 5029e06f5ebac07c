import HTTPCodec
import Primitives
import SnapshotModel

extension ValueMatch {
  /// - Parameter ignoringCase: compares `value` in lower case. The pattern must already be in lower case.
  public func matches(_ value: Span<UInt8>, ignoringCase: Bool = false) -> Bool {
    switch self {
    case .exact(let text): value.count == text.count && Self.stands(text, in: value, at: 0, ignoringCase)
    case .prefix(let text): Self.stands(text, in: value, at: 0, ignoringCase)
    case .suffix(let text): Self.stands(text, in: value, at: value.count - text.count, ignoringCase)
    case .present: true
    case .parts(let parts): Self.matches(parts, value, ignoringCase)
    case .template(let template): template.matches(value)
    case .block, .ports: false
    }
  }

  /// A value that keeps requests out ignores the port, because routes and servers do.
  public func matches(host: Span<UInt8>, ofAuthority authority: Span<UInt8>, keepingOut: Bool) -> Bool {
    matches(authority, ignoringCase: true) || (keepingOut && host.count < authority.count && matches(host, ignoringCase: true))
  }

  private static func stands(_ text: [UInt8], in value: Span<UInt8>, at offset: Int, _ ignoringCase: Bool) -> Bool {
    guard offset >= 0, value.count - offset >= text.count else { return false }
    for index in text.indices {
      let byte = value[offset + index]
      guard text[index] == (ignoringCase ? ASCII.lowercased(byte) : byte) else { return false }
    }
    return true
  }

  /// Each part is matched at its first occurrence, so a single pass is enough.
  private static func matches(_ parts: [[UInt8]], _ value: Span<UInt8>, _ ignoringCase: Bool) -> Bool {
    guard let first = parts.first, let last = parts.last else { return false }
    guard parts.count > 1 else { return Bytes.equal(value, first) }
    var position = first.count
    let end = value.count - last.count
    guard stands(first, in: value, at: 0, ignoringCase), end >= position, stands(last, in: value, at: end, ignoringCase) else {
      return false
    }
    for part in parts.dropFirst().dropLast() {
      while position + part.count <= end, !stands(part, in: value, at: position, ignoringCase) { position += 1 }
      position += part.count
      guard position <= end else { return false }
    }
    return true
  }
}

extension PathTemplate {
  func matches(_ path: Span<UInt8>) -> Bool {
    var position = 0
    for part in parts {
      switch part {
      case .text(let text):
        guard Bytes.hasPrefix(path.extracting(position...), text.span) else { return false }
        position += text.count
      case .segment:
        let start = position
        while position < path.count, path[position] != ASCII.slash { position += 1 }
        guard position > start else { return false }
      }
    }
    guard let tail else { return position == path.count }
    return Bytes.hasSuffix(path.extracting(position...), tail.span)
  }
}
