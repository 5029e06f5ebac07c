import Glibc

/// Makes the entry of `path` in its directory durable: after a power cut a new file is there only if its directory was synced, too (fsync(2)).
public func syncDirectory(of path: String) throws(SystemError) {
  let end = path.lastIndex(of: "/")
  let directory = end.map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
  let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
  guard descriptor >= 0 else {
    // Where one may write and not look there is no way to ask for it.
    if errno == EACCES { return }
    throw .last("open \(directory)")
  }
  defer { close(descriptor) }
  // Some file systems know no such thing, and need none.
  guard fsync(descriptor) == 0 || errno == EINVAL else { throw .last("sync \(directory)") }
}
