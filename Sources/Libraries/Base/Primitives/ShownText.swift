extension Unicode.Scalar {
  /// Whether a terminal does something else with it than show it: control characters, and those that turn text around. What users and
  /// other hosts write never gets there with them.
  public var steersTerminals: Bool {
    switch value {
    case 0..<0x20, 0x7F..<0xA0, 0x202A...0x202E, 0x2066...0x2069: true
    default: false
    }
  }
}
