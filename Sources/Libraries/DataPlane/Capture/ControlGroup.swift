import Glibc
import Primitives

/// A control group of the unified hierarchy (cgroup v2).
public struct ControlGroup: Hashable, Sendable, CustomStringConvertible {
  private static let nftablesRoot = "/sys/fs/cgroup"
  /// nil on a host without the unified hierarchy.
  public static let mountPoint = [nftablesRoot, "\(nftablesRoot)/unified"].first {
    access("\($0)/cgroup.controllers", F_OK) == 0
  }

  public let components: [String]

  /// - Parameter path: from the hierarchy's root, such as `system.slice/reviews.service`, or from its mount point.
  public init(_ path: String) throws(CaptureError) {
    let prefix = "\(Self.mountPoint ?? Self.nftablesRoot)/"
    components = path.dropFirst(path.hasPrefix(prefix) ? prefix.count : 0).split(separator: "/").map(String.init)
    // nftables strings have no escape sequences, so some paths cannot be quoted.
    let isQuotable = path.utf8.allSatisfy { $0 >= UInt8(ascii: " ") && $0 != UInt8(ascii: "\"") }
    guard isQuotable, path.utf8.count <= CaptureLimits.controlGroupBytesMax, !components.contains(".."),
      !components.contains(".")
    else {
      throw CaptureError(
        "a control group is a path like system.slice/reviews.service, of at most \(CaptureLimits.controlGroupBytesMax) bytes "
          + "and without quotes, control characters, '.' and '..'")
    }
  }

  public init?(ofProcess process: pid_t) {
    let unified = "0::"
    let lines = SystemFile.text("/proc/\(process)/cgroup")?.split(separator: "\n")
    guard let line = lines?.first(where: { $0.hasPrefix(unified) }) else { return nil }
    try? self.init(String(line.dropFirst(unified.count)))
  }

  /// systemd puts an underscore before a name that the kernel could take for its own, such as `memory.service`.
  static func unitName(_ component: String) -> String { String(component.trimmingPrefix("_")) }

  public var description: String { "/" + components.joined(separator: "/") }

  private var directory: String { (Self.mountPoint ?? Self.nftablesRoot) + description }

  /// The cgroup ID that rules match on; nil if the cgroup does not exist. A recreated cgroup gets a new ID.
  public var id: UInt64? { Self.mountPoint == nil ? nil : SystemFile.status(directory).map { UInt64($0.st_ino) } }

  public var owner: uid_t? { SystemFile.status(directory)?.st_uid }

  /// The group's own processes, excluding those of its descendants.
  public var processes: [pid_t] {
    (SystemFile.text("\(directory)/cgroup.procs") ?? "").split(separator: "\n").compactMap { pid_t($0) }
  }

  /// Matches the sockets of this group and of those below it.
  var match: String {
    "socket cgroupv2 level \(components.count) \"\(directory.dropFirst(Self.nftablesRoot.count + 1))\""
  }

  /// A comment appended to this group's rules, so that `detach` finds them without a node. It is a hash, as a path may be too
  /// long.
  var ruleComment: String { " comment \"group \(FNV1a.hash(Array(description.utf8)))\"" }

  public func contains(_ other: ControlGroup) -> Bool { other.components.starts(with: components) }

  /// Whether this cgroup or a descendant has the given ID.
  public func contains(id wanted: UInt64) -> Bool {
    var pending = [directory]
    var visited = 0
    while let path = pending.popLast(), visited < CaptureLimits.nestedGroupsMax {
      if SystemFile.status(path).map({ UInt64($0.st_ino) }) == wanted { return true }
      pending += SystemFile.directories(in: path)
      visited += 1
    }
    return false
  }

  /// Makes the group and those above it, where they do not exist.
  func create() throws(CaptureError) {
    guard var path = Self.mountPoint else { throw CaptureError("this host has no cgroup v2 hierarchy") }
    for component in components {
      path += "/\(component)"
      guard mkdir(path, 0o755) == 0 || errno == EEXIST else { throw CaptureError("create \(path)", code: errno) }
    }
  }

  /// Moves this process into the group, which is made if necessary.
  public func enter() throws(CaptureError) {
    try create()
    try SystemFile.write("\(getpid())", to: "\(directory)/cgroup.procs")
  }

  /// Removes the cgroup unless it still has processes.
  public func remove() { rmdir(directory) }
}
