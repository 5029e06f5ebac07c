import Glibc
import Synchronization

/// Below the ports that the kernel hands out. One of those could go to the next listener on port 0, such as the proxy under test.
private let ports: Range<Int> = 20_000..<30_000
private let tried: Atomic<Int> = Atomic(Int(getpid()) * 100)

/// A port of 127.0.0.1 on which nobody listens, and another one at each call.
public func closedPort() -> UInt16 {
  for _ in ports {
    let port = UInt16(ports.lowerBound + tried.add(1, ordering: .relaxed).newValue % ports.count)
    var address = sockaddr_in()
    (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), port.bigEndian)
    address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
    let probe = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    defer { close(probe) }
    let result = withUnsafeBytes(of: address) {
      bind(probe, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
    }
    if result == 0 { return port }
  }
  preconditionFailure("no port from \(ports.lowerBound) to \(ports.upperBound) is free")
}
