/// The ports that the kernel chooses from for a program that names none.
enum EphemeralPorts {
  /// The range in the calling thread's network namespace.
  static var range: ClosedRange<UInt16> {
    let words = HostFile.text("/proc/sys/net/ipv4/ip_local_port_range")?.split(whereSeparator: \.isWhitespace) ?? []
    guard words.count == 2, let low = UInt16(words[0]), let high = UInt16(words[1]), low <= high else { return ofContainers }
    return low...high
  }

  /// A new network namespace starts with the kernel's default range, whatever the host's is. A container that widens its range
  /// still has its fixed ports below the default range.
  static let ofContainers: ClosedRange<UInt16> = 32_768...60_999
}
