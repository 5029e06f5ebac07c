import Glibc

/// Makes the entry of `path` in its directory durable: after a power cut a new file is there only if its directory was synced, too (fsync(2)).
public func syncDirectory(of path: String) throws(SystemError) {
  let end = path.lastIndex(of: "/")
  let directory = end.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
  let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
  guard descriptor >= 0 else {
    // A directory that is writable but not readable cannot be opened for fsync.
    if errno == EACCES { return }
    throw .last("open \(directory)")
  }
  defer { close(descriptor) }
  // EINVAL means that the file system neither supports nor needs fsync on directories.
  guard fsync(descriptor) == 0 || errno == EINVAL else { throw .last("sync \(directory)") }
}
