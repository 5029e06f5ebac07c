import Glibc
import Primitives

/// Identifies one state of a file without reading it.
public struct FileStamp: Hashable, Sendable {
  public let path: String
  /// The allowed root directory of the path. It is compared too, because changing it may make the same path forbidden.
  private let root: String?
  private let inode: UInt64
  private let bytes: Int64
  private let seconds: Int
  private let nanoseconds: Int

  /// Reads the file's current metadata. The values are zero if the file is missing.
  public init(path: String) {
    self.path = path
    root = HostRoots.inForce.files.place(of: path)?.root
    var status = stat()
    let exists = stat(path, &status) == 0
    inode = exists ? UInt64(status.st_ino) : 0
    bytes = exists ? Int64(status.st_size) : 0
    seconds = exists ? status.st_mtim.tv_sec : 0
    nanoseconds = exists ? status.st_mtim.tv_nsec : 0
  }
}
