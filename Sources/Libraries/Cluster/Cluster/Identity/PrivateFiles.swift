import Glibc

/// Keeps the keys of a node to its user.
public enum PrivateFiles {
  /// A group may pass through the data directory, to the admin socket, and see nothing of what is in it.
  private static let directoryMask: mode_t = 0o067
  private static let keyMask: mode_t = 0o077

  /// Takes from others what they could read or change of a data directory and its keys. Returns a sentence for each thing that was open.
  public static func protect(_ directory: String) throws(FileError) -> [String] {
    let pki = "\(directory)/pki"
    var lines: [String] = []
    for path in [directory, pki] {
      if try mend(path, directoryMask) { lines.append("other users could look into \(path), and no longer can") }
    }
    for path in files(in: directory) + files(in: pki) where isDraft(path) { unlink(path) }
    // Whoever may pass through to the admin socket could read databases of earlier versions.
    for path in files(in: directory) {
      var info = stat()
      if lstat(path, &info) == 0, info.st_mode & S_IFMT == S_IFREG { _ = try mend(path, keyMask) }
    }
    var open: [String] = []
    for key in files(in: pki) where !key.hasSuffix("-cert.pem") {
      if try mend(key, keyMask) { open.append(key) }
    }
    if !open.isEmpty {
      lines.append(
        """
        other users could read \(open.joined(separator: ", ")), and no longer can; if somebody may have, let the cluster forget \
        this node (mesh-node node forget) and start it with an empty data directory
        """)
    }
    return lines
  }

  /// Whether others had what `mask` names, which they then have no longer. Links are left to whoever made them.
  private static func mend(_ path: String, _ mask: mode_t) throws(FileError) -> Bool {
    var info = stat()
    guard lstat(path, &info) == 0, info.st_mode & S_IFMT != S_IFLNK, info.st_mode & mask != 0 else { return false }
    guard chmod(path, info.st_mode & 0o7777 & ~mask) == 0 else {
      throw FileError("\(path) is open to other users, and this user may not change that; run as its owner: chmod go= \(path)")
    }
    return true
  }

  private static func files(in directory: String) -> [String] { fileNames(in: directory).map { "\(directory)/\($0)" } }
}
