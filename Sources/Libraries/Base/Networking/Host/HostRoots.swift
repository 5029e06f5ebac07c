import CLinux
import Glibc
import Primitives
import Synchronization

/// Stops symbolic links from escaping the root directories that the cluster file allows.
public struct HostRoots: Sendable, Equatable {
  /// `O_PATH`, which Swift's Glibc does not show.
  private static let pathOnly: Int32 = 0o10_000_000
  private static let current = Mutex(HostRoots())

  /// The allowed root directories that this process enforces. Empty if paths in configuration objects are unrestricted.
  public static var inForce: HostRoots {
    get { current.withLock { $0 } }
    set { current.withLock { $0 = newValue } }
  }

  let files: PathRoots
  private let sockets: PathRoots
  /// The paths that are permitted one by one, wherever their links lead. Nil permits every path outside the roots.
  private let others: Set<String>?

  public init(files: PathRoots = PathRoots(), sockets: PathRoots = PathRoots(), others: Set<String>? = nil) {
    self.files = files
    self.sockets = sockets
    self.others = others
  }

  /// A descriptor that names the file without opening it; the caller closes it.
  func locate(file path: String) throws(FileReadError) -> Int32 {
    let place = isNamed(path) ? nil : files.place(of: path)
    guard place != nil || others == nil || isNamed(path) else {
      // The compiler puts a name that is no path in the place of a missing credential.
      guard path.hasPrefix("/") else { throw .system(SystemError("read \(path)", code: ENOENT)) }
      throw .forbidden(path, reason: "lies below none of the fileRoots of the cluster file")
    }
    do { return try Self.locate(place, or: path) } catch {
      guard error.code == EXDEV, let place else { throw .system(SystemError("read \(path)", code: error.code)) }
      throw .forbidden(path, reason: "leaves its root \(place.root) by a link; name the file itself in fileRoots")
    }
  }

  /// Begins to connect. `EXDEV` says that a link leads out of the socket's root.
  public func connect(toSocket path: String) throws(SystemError) -> Socket {
    guard let place = socketPlace(path) else { return try Socket.connect(to: .unix(path: path)) }
    let located = try Self.locate(place, or: path)
    defer { close(located) }
    // Connect through the located descriptor: this works only for a socket, and no symlink can be swapped meanwhile.
    return try Socket.connect(to: .unix(path: "/proc/self/fd/\(located)"))
  }

  /// Throws `EXDEV` if the directory for a new socket escapes its root through a symbolic link.
  public func checkDirectory(ofSocket path: String) throws(SystemError) {
    guard socketPlace(path)?.rest.isEmpty == false, let slash = path.utf8.lastIndex(of: ASCII.slash) else { return }
    let directory = String(path[...slash])
    let located = try Self.locate(socketPlace(directory), or: directory)
    defer { close(located) }
    if let real = Self.realPath(of: located), DataDirectories.contain(real + "/") {
      throw SystemError("listen on \(path), in the data directory of a node", code: EACCES)
    }
  }

  private func isNamed(_ path: String) -> Bool { others?.contains(path) == true }

  private func socketPlace(_ path: String) -> PathRoots.Place? {
    path.utf8.first == ASCII.slash && !isNamed(path) ? sockets.place(of: path) : nil
  }

  /// Returns an `O_PATH` descriptor for the file, and throws `EXDEV` if a link leads out of the root of `place`.
  /// Without a place, `path` lies below no root and is resolved without that check.
  private static func locate(_ place: PathRoots.Place?, or path: String) throws(SystemError) -> Int32 {
    // Follow symbolic links in the root's own path, because the administrator controls them.
    let root = open(place?.root ?? path, pathOnly | O_CLOEXEC)
    guard root >= 0 else { throw .last("find \(path)") }
    guard let rest = place?.rest, !rest.isEmpty else { return root }
    defer { close(root) }
    let result = cl_locate_beneath(root, rest)
    // `openat2` is missing before Linux 5.6 and under systemd's `RestrictSUIDSGID`. Then check the file's resolved path.
    let lacksOpenat2 = result == -ENOSYS || result == -EPERM
    // `openat2` refuses every absolute link, also one that stays inside, so check the resolved path after `EXDEV` too.
    guard lacksOpenat2 || result == -EXDEV else { return try SystemError.check(result, "find \(path)") }
    let found = openat(root, rest, pathOnly | O_CLOEXEC)
    guard found >= 0 else { throw SystemError("find \(path)", code: lacksOpenat2 ? errno : EXDEV) }
    let inside = relativePath(of: found, below: root)
    if lacksOpenat2, inside != nil { return found }
    close(found)
    guard let inside else { throw SystemError("find \(path)", code: EXDEV) }
    // The resolved path could be forged by a link into another mount namespace, so have the kernel check it again.
    return try SystemError.check(cl_locate_beneath(root, inside), "find \(path)")
  }

  private static func relativePath(of descriptor: Int32, below root: Int32) -> String? {
    guard let top = realPath(of: root), let real = realPath(of: descriptor) else { return nil }
    if real.utf8.elementsEqual(top.utf8) { return "." }
    let prefix = (top == "/" ? top : top + "/").utf8
    return real.utf8.starts(with: prefix) ? String(decoding: real.utf8.dropFirst(prefix.count), as: UTF8.self) : nil
  }

  static func realPath(of descriptor: Int32) -> String? {
    var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
    let count = readlink("/proc/thread-self/fd/\(descriptor)", &buffer, buffer.count)
    return count > 0 ? String(decoding: buffer[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self) : nil
  }
}
