extension Unicode.Scalar {
  /// Whether this is a control or bidirectional formatting character. Text from users and other hosts must never reach a terminal
  /// with these.
  public var steersTerminals: Bool {
    switch value {
    case 0..<0x20, 0x7F..<0xA0, 0x202A...0x202E, 0x2066...0x2069: true
    default: false
    }
  }
}

extension [UInt8] {
  /// The bytes as UTF-8 text, with invalid sequences replaced.
  package var decoded: String { String(decoding: self, as: UTF8.self) }
}

extension [String] {
  /// Returns a text such as `a, b and 3 more`.
  public func listed(atMost limit: Int) -> String {
    prefix(limit).joined(separator: ", ") + (count > limit ? " and \(count - limit) more" : "")
  }
}

extension String {
  public func rightAligned(to width: Int, with fill: String = " ") -> String {
    String(repeating: fill, count: Swift.max(0, width - count)) + self
  }
}
