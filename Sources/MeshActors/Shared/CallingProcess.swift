import Glibc
import Networking

/// A process of this host as others find it in /proc.
public struct CallingProcess: Sendable {
  let id: pid_t

  /// Returns nil if the peer has ended, or another user has its process id now: a connection can outlive its process.
  init?(_ peer: PeerCredentials) {
    id = peer.process
    // A peer that connected as root may have another user now, since servers drop their privileges.
    guard id > 0, let user, user == peer.user || peer.user == 0 else { return nil }
  }

  public init(id: pid_t) { self.id = id }

  /// This process and those that it descends from, nearest first.
  var lineage: [pid_t] {
    var list = [id]
    var next = id
    while let parent = Self.parent(of: next), parent > 1, list.count < WorkloadLimits.lineageMax {
      list.append(parent)
      next = parent
    }
    return list
  }

  public static func parent(of process: pid_t) -> pid_t? { fields(of: process).dropFirst().first.flatMap { pid_t($0) } }

  /// The process group; nil for a zombie.
  static func group(ofLiving process: pid_t) -> pid_t? {
    let fields: [Substring] = fields(of: process)
    return fields.count > 2 && fields[0] != "Z" ? pid_t(fields[2]) : nil
  }

  /// What follows the name in a line like `4711 (name) S 4700 4711 …`. The name may hold blanks and brackets.
  private static func fields(of process: pid_t) -> [Substring] {
    let line = text(process, "stat")
    guard let end = line.lastIndex(of: ")") else { return [] }
    return Array(line[end...].split(separator: " ").dropFirst())
  }

  /// The effective user of the process, as in `PeerCredentials`.
  public var user: uid_t? {
    let line = Self.text(id, "status").split(separator: "\n").first { $0.hasPrefix("Uid:") }
    return line?.split(separator: "\t").dropFirst(2).first.flatMap { uid_t($0) }
  }

  var service: String? { Self.service(inControlGroups: Self.text(id, "cgroup")) }

  /// The cgroup of the innermost systemd service, as hierarchy and full path, since any user can create a unit or cgroup of any
  /// name. Nil outside a service, where a cgroup holds several programs' processes.
  ///
  /// - Parameter text: the content of `/proc/PID/cgroup`.
  static func service(inControlGroups text: String) -> String? {
    for line in text.split(separator: "\n") {
      let parts = line.split(separator: "/")
      guard let unit = parts.lastIndex(where: { $0.hasSuffix(".service") }), !parts[unit].hasPrefix("user@") else { continue }
      return parts[...unit].joined(separator: "/")
    }
    return nil
  }

  private static func text(_ process: pid_t, _ file: String) -> String {
    let descriptor = open("/proc/\(process)/\(file)", O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return "" }
    defer { close(descriptor) }
    var bytes = [UInt8](repeating: 0, count: 4096)
    let count = read(descriptor, &bytes, bytes.count)
    return String(decoding: bytes.prefix(max(0, count)), as: UTF8.self)
  }
}
