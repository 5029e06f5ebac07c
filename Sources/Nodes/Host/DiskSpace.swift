import Glibc

/// The room on the disk of a data directory.
struct DiskSpace {
  /// Less counts as full: the next snapshot or module would not fit. The alert `MeshDiskFull` has the same number.
  static let bytesMin: UInt64 = 16 << 20

  /// For an unprivileged user; none on a file system that is read-only or has no inode left.
  let availableBytes: UInt64

  init?(at directory: String) {
    var status = statvfs()
    guard statvfs(directory, &status) == 0 else { return nil }
    let takesFiles = status.f_flag & UInt(ST_RDONLY) == 0 && (status.f_files == 0 || status.f_favail > 0)
    let (bytes, overflow) = UInt64(status.f_bavail).multipliedReportingOverflow(by: UInt64(status.f_frsize))
    availableBytes = takesFiles ? (overflow ? .max : bytes) : 0
  }
}
