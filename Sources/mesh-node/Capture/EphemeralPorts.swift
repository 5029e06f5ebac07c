/// The ports that the kernel chooses from for a program that names none.
enum EphemeralPorts {
  /// Of the calling thread's network.
  static var range: ClosedRange<UInt16> {
    let words = HostFile.text("/proc/sys/net/ipv4/ip_local_port_range")?.split(whereSeparator: \.isWhitespace) ?? []
    guard words.count == 2, let low = UInt16(words[0]), let high = UInt16(words[1]), low <= high else { return ofContainers }
    return low...high
  }

  /// A new network begins with the kernel's default, whatever the host has. A container that widens its range still opens
  /// its own ports below this one.
  static let ofContainers: ClosedRange<UInt16> = 32_768...60_999
}
