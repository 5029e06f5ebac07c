import AdminProtocol
import CLinux
import Glibc
import Networking
import Primitives

/// A container, or any other process with a network namespace of its own.
final class Container {
  static let rootless: String =
    "is rootless: its published ports are forwarded inside its network, past every policy; run it as root, or attach it without a port"

  /// Becomes readable when the process has ended.
  let exitDescriptor: Int32

  /// Moves the calling thread into the network namespace of a process.
  init(joining process: pid_t) throws {
    let namespace = open("/proc/\(process)/ns/net", O_RDONLY | O_CLOEXEC)
    guard namespace >= 0 else {
      throw CommandFailure(
        "process \(process): \(errorText(errno)); to find a container's process id: podman inspect -f '{{.State.Pid}}' NAME")
    }
    defer { close(namespace) }
    var theirs = stat()
    var ours = stat()
    guard fstat(namespace, &theirs) == 0, stat("/proc/self/ns/net", &ours) == 0, theirs.st_ino != ours.st_ino else {
      throw CommandFailure("process \(process) shares the host's network; use: mesh-node run --capture host --cgroup PATH")
    }
    let descriptor = cl_child_descriptor(process)
    let code = descriptor < 0 ? descriptor : cl_join_network(namespace)
    guard code == 0 else { throw CommandFailure("cannot join the network of process \(process): \(errorText(-code))") }
    exitDescriptor = descriptor
  }

  deinit { close(exitDescriptor) }

  /// Its first address other than loopback and link-local ones, IPv4 before IPv6.
  var address: IPAddress {
    let addresses = addressesWithSubnets.compactMap { IPAddress(String($0.prefix { $0 != "/" })) }
    return addresses.first { !$0.isV6 } ?? addresses.first ?? .loopback
  }

  /// Call this before the capture routes are added.
  func request(isOfProject: Bool) -> ContainerRequest {
    // Connecting a datagram socket sends nothing. These addresses are reserved, so only a default route leads there.
    let far: IPAddress = address.isV6 ? .v6(high: 0x3FFF_0FFF_0000_0000, low: 1) : .v4(0xC612_FFFE)
    var hasDefaultRoute = true
    do throws(SystemError) { _ = try Socket.datagrams(to: .ip(far, port: 9)) } catch { hasDefaultRoute = false }
    return ContainerRequest(addresses: addressesWithSubnets, hasDefaultRoute: hasDefaultRoute, isOfProject: isOfProject)
  }

  var addressesWithSubnets: [String] {
    let blocks = ((try? RouteSocket().interfaces()) ?? []).flatMap(\.addresses).map(\.block)
    return blocks.compactMap { block in
      guard let address = IPAddress(bytes: block.address), !address.isLoopback, !"\(address)".hasPrefix("fe80:") else {
        return nil
      }
      return "\(address)/\(block.bits)"
    }
  }

  var hasEnded: Bool {
    var entry = pollfd(fd: exitDescriptor, events: Int16(POLLIN), revents: 0)
    return poll(&entry, 1, 0) > 0
  }
}
