import Glibc

/// Reads a file named by a configuration object. The object's author is not the host's administrator, so it must be a regular
/// file (reads terminate) and not one of a node's own, which hold other identities' keys.
///
/// A read may hang, so a node makes it through `BlockingCalls`.
public enum ConfiguredFile {
  public static func read(_ path: String, bytesMax: Int, within roots: HostRoots = .inForce) throws(FileReadError) -> [UInt8] {
    // Check the file before opening it: opening a device has side effects, and closing a database drops this process's locks.
    let place = try roots.locate(file: path)
    defer { close(place) }
    var status = stat()
    guard fstat(place, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
      throw .forbidden(path, reason: "is not a regular file")
    }
    let checkedPath = "/proc/thread-self/fd/\(place)"
    guard let real = HostRoots.realPath(of: place) else { throw .system(.last("find \(path)")) }
    guard !DataDirectories.contain(real) else {
      throw .forbidden(path, reason: "lies in the data directory of a node; keep it elsewhere")
    }
    guard !real.hasPrefix("/proc/"), !real.hasPrefix("/sys/") else {
      throw .forbidden(path, reason: "is a file of the kernel")
    }
    return try BoundedFile.read(checkedPath, shownAs: path, bytesMax: bytesMax)
  }
}
