import CLinux
import Glibc

/// The network namespace of a process.
public struct NetworkNamespace: Sendable, Hashable {
  private static let ownPath = "/proc/thread-self/ns/net"

  private let path: String
  private let inode: ino_t

  /// nil when the process has ended.
  public init?(ofProcess process: pid_t) {
    path = "/proc/\(process)/ns/net"
    guard let status = SystemFile.status(path) else { return nil }
    inode = status.st_ino
  }

  public static func == (a: Self, b: Self) -> Bool { a.inode == b.inode }
  public func hash(into hasher: inout Hasher) { hasher.combine(inode) }

  public var isOwn: Bool { SystemFile.status(Self.ownPath)?.st_ino == inode }

  /// Whether this network belongs to a user namespace that a user other than root has made (ioctl_ns(2)).
  public var isRootless: Bool {
    let getUserNamespace: UInt = 0xB701
    let getOwner: UInt = 0xB704
    let network = open(path, O_RDONLY | O_CLOEXEC)
    let users = network < 0 ? -1 : ioctl(network, getUserNamespace)
    defer { for descriptor in [network, users] where descriptor >= 0 { close(descriptor) } }
    var owner: uid_t = 0
    return users >= 0 && ioctl(users, getOwner, &owner) == 0 && owner != 0
  }

  /// All network namespaces that contain a process, except the calling thread's.
  static var others: [NetworkNamespace] {
    var seen: Set<ino_t> = []
    return SystemFile.names(in: "/proc").compactMap { pid_t($0).flatMap(NetworkNamespace.init) }
      .filter { seen.insert($0.inode).inserted && !$0.isOwn }
  }

  /// The indexes of the calling thread's network interfaces.
  public static var ownInterfaces: Set<UInt32> {
    guard let list = if_nameindex() else { return [] }
    defer { if_freenameindex(list) }
    return Set(sequence(first: list) { $0 + 1 }.lazy.map(\.pointee.if_index).prefix { $0 != 0 })
  }

  /// Opens an nftables session in this namespace.
  func nftables() throws(CaptureError) -> Nftables { try inside { () throws(CaptureError) in try Nftables() } }

  /// The calling thread enters the namespace for `body`, and returns.
  public func inside<Value>(_ body: () throws(CaptureError) -> Value) throws(CaptureError) -> Value {
    let own = open(Self.ownPath, O_RDONLY | O_CLOEXEC)
    let other = open(path, O_RDONLY | O_CLOEXEC)
    defer { for descriptor in [own, other] where descriptor >= 0 { close(descriptor) } }
    let code = own < 0 || other < 0 ? -errno : cl_enter_network(other)
    guard code == 0 else { throw CaptureError("enter \(path)", code: -code) }
    defer {
      let returned = cl_enter_network(own)
      precondition(returned == 0, "a thread may return to the network that it came from")
    }
    return try body()
  }
}
