import Glibc

/// Reads a file that an object of the configuration names. Its author is not the host's administrator, so the file must be a regular
/// one, whose reading ends, and none of a node's own, which hold the keys of other identities.
public enum ConfiguredFile {
  /// `O_PATH`, which Swift's Glibc does not show.
  private static let pathOnly: Int32 = 0o10_000_000

  public static func read(_ path: String, bytesMax: Int) throws(CertificateError) -> [UInt8] {
    // The file is judged before it is opened: opening a device has effects, and closing a database drops this process's locks on it.
    let place = open(path, pathOnly | O_CLOEXEC)
    guard place >= 0 else { throw .file(.last("read \(path)")) }
    defer { close(place) }
    var status = stat()
    guard fstat(place, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
      throw .forbiddenFile(path, reason: "is not a regular file")
    }
    let judged = "/proc/self/fd/\(place)"
    guard let real = target(ofLink: judged) else { throw .file(.last("find \(path)")) }
    guard !DataDirectories.contain(real) else {
      throw .forbiddenFile(path, reason: "lies in the data directory of a node; keep it elsewhere")
    }
    guard !real.hasPrefix("/proc/"), !real.hasPrefix("/sys/") else {
      throw .forbiddenFile(path, reason: "is a file of the kernel")
    }
    return try PEMFile.read(judged, shownAs: path, bytesMax: bytesMax)
  }

  public static func pem(_ path: String) throws(CertificateError) -> [UInt8] { try read(path, bytesMax: TLSLimits.pemBytesMax) }

  private static func target(ofLink link: String) -> String? {
    var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
    let count = readlink(link, &buffer, buffer.count)
    return count > 0 ? String(decoding: buffer[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self) : nil
  }
}
