import Glibc
import Networking

/// The room on the file system that holds a path.
public struct DiskSpace {
  /// With less free space the disk counts as full, because the next snapshot or Wasm module would not fit.
  public static let bytesMin: UInt64 = 16 << 20

  /// The bytes that are free for an unprivileged user.
  public let freeBytes: UInt64
  /// The bytes that new files can take: none on a file system that is read-only or has no inode left.
  public let availableBytes: UInt64

  public init(at path: String) throws(SystemError) {
    var status = statvfs()
    guard statvfs(path, &status) == 0 else {
      let code = errno
      throw SystemError("measure the disk of \(path)", code: code)
    }
    let takesFiles = status.f_flag & UInt(ST_RDONLY) == 0 && (status.f_files == 0 || status.f_favail > 0)
    let (bytes, overflow) = UInt64(status.f_bavail).multipliedReportingOverflow(by: UInt64(status.f_frsize))
    freeBytes = overflow ? .max : bytes
    availableBytes = takesFiles ? freeBytes : 0
  }
}
