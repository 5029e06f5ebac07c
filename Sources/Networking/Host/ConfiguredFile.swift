import Glibc

/// Reads a file that an object of the configuration names. Its author is not the host's administrator, so the file must be a regular
/// one, whose reading ends, and none of a node's own, which hold the keys of other identities.
public enum ConfiguredFile {
  /// `O_PATH`, which Swift's Glibc does not show.
  private static let pathOnly: Int32 = 0o10_000_000

  public static func read(_ path: String, bytesMax: Int) throws(FileReadError) -> [UInt8] {
    // The file is judged before it is opened: opening a device has effects, and closing a database drops this process's locks on it.
    let place = open(path, pathOnly | O_CLOEXEC)
    guard place >= 0 else { throw .system(.last("read \(path)")) }
    defer { close(place) }
    var status = stat()
    guard fstat(place, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
      throw .forbidden(path, reason: "is not a regular file")
    }
    let judged = "/proc/self/fd/\(place)"
    guard let real = target(ofLink: judged) else { throw .system(.last("find \(path)")) }
    guard !DataDirectories.contain(real) else {
      throw .forbidden(path, reason: "lies in the data directory of a node; keep it elsewhere")
    }
    guard !real.hasPrefix("/proc/"), !real.hasPrefix("/sys/") else {
      throw .forbidden(path, reason: "is a file of the kernel")
    }
    return try BoundedFile.read(judged, shownAs: path, bytesMax: bytesMax)
  }

  private static func target(ofLink link: String) -> String? {
    var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
    let count = readlink(link, &buffer, buffer.count)
    return count > 0 ? String(decoding: buffer[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self) : nil
  }
}
