import Cluster
import Glibc
import Networking
import Primitives

/// A process of this host with the TCP and UDP sockets that it has in the host's network.
struct ProcessSockets {
  let pid: pid_t
  let command: String
  /// The process's cgroup path, relative to the cgroup v2 root.
  let controlGroup: String
  let tcp: [KernelSocket]
  let udp: [KernelSocket]

  /// A line has some 150 bytes, so this is more than a million sockets.
  private static let tableBytesMax = 256 << 20
  /// The most descendants searched. A server opens its port in one of its first processes.
  private static let descendantsMax: Int = 64

  /// All processes that have TCP or UDP sockets in the host's network.
  static var all: [ProcessSockets] {
    func byInode(_ transport: String) -> [UInt64: KernelSocket] {
      Dictionary(tables(transport, of: "self").map { ($0.inode, $0) }) { first, _ in first }
    }
    let tcp = byInode("tcp")
    let udp = byInode("udp")
    return fileNames(in: "/proc").compactMap { pid_t($0) }.sorted().compactMap { pid in
      guard pid != getpid() else { return nil }
      let inodes = Set(socketInodes(of: pid))
      guard inodes.contains(where: { tcp[$0] != nil || udp[$0] != nil }) else { return nil }
      return ProcessSockets(
        pid: pid, command: HostFile.text("/proc/\(pid)/comm") ?? "", controlGroup: controlGroup(of: pid),
        tcp: inodes.compactMap { tcp[$0] }, udp: inodes.compactMap { udp[$0] })
    }
  }

  /// Where a process and its descendants accept TCP connections.
  static func listeners(below root: pid_t) -> Set<SocketAddress> {
    listeners(of: processTree(from: root, atMost: descendantsMax)[...], inNetworkOf: "\(root)")
  }

  /// Where the processes of the chosen control groups accept TCP connections in the host's network.
  static func listeners(where isChosen: (_ controlGroup: String) -> Bool) -> [SocketAddress] {
    let processes = fileNames(in: "/proc").compactMap { pid_t($0) }.filter { isChosen(controlGroup(of: $0)) }
    return Array(listeners(of: processes[...], inNetworkOf: "self"))
  }

  private static func listeners(of processes: ArraySlice<pid_t>, inNetworkOf member: String) -> Set<SocketAddress> {
    let inodes = Set(processes.flatMap(socketInodes))
    guard !inodes.isEmpty else { return [] }
    return Set(tables("tcp", of: member).filter { $0.state == .listening && inodes.contains($0.inode) }.map(\.local))
  }

  private static func socketInodes(of pid: pid_t) -> [UInt64] {
    fileNames(in: "/proc/\(pid)/fd").compactMap { inode(ofLink: "/proc/\(pid)/fd/\($0)", kind: "socket") }
  }

  static func controlGroup(of pid: pid_t) -> String {
    String(HostFile.lines("/proc/\(pid)/cgroup")?.first { $0.hasPrefix("0::") }?.dropFirst(3) ?? "")
  }

  /// The sockets of both families in the network of a process.
  static func tables(_ transport: String, of process: String) -> [KernelSocket] {
    [transport, transport + "6"].flatMap { file -> [KernelSocket] in
      let text = (try? readFile("/proc/\(process)/net/\(file)", bytesMax: tableBytesMax)) ?? []
      return text.split(separator: 0x0A).compactMap(KernelSocket.init)
    }
  }

  /// Parses the inode from a symbolic link such as `socket:[4711]`.
  static func inode(ofLink path: String, kind: String) -> UInt64? {
    var target = [CChar](repeating: 0, count: 64)
    let count = readlink(path, &target, target.count)
    let text = String(decoding: target.prefix(max(0, count)).map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    return text.hasPrefix("\(kind):[") ? UInt64(text.dropFirst(kind.count + 2).dropLast()) : nil
  }
}
