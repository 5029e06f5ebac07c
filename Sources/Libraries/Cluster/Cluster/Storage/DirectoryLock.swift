import Glibc
import Networking
import Primitives

/// Holds a data directory for this process: two processes writing one Raft log would lose votes and entries.
///
/// The kernel releases the lock when the process ends, however it ends.
public final class DirectoryLock {
  private let descriptor: Int32

  public init(directory: String) throws(StorageError) {
    let path = "\(directory)/\(DataDirectories.lockName)"
    let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw .cannotOpen(file: path, detail: String(cString: strerror(errno))) }
    guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
      let holder = Self.processID(in: descriptor)
      close(descriptor)
      throw .locked(directory: directory, processID: holder)
    }
    let text = Array("\(getpid())\n".utf8)
    ftruncate(descriptor, 0)
    // The file's content is only informational, so a failed write does not affect the lock.
    _ = text.withUnsafeBytes { pwrite(descriptor, $0.baseAddress, $0.count, 0) }
    self.descriptor = descriptor
  }

  deinit { close(descriptor) }

  private static func processID(in descriptor: Int32) -> Int? {
    var bytes = [UInt8](repeating: 0, count: 20)
    let count = pread(descriptor, &bytes, bytes.count, 0)
    guard count > 0 else { return nil }
    return parseDecimal(bytes[..<count].prefix { $0 != ASCII.newline }, max: UInt64(Int32.max)).map { Int($0) }
  }
}
