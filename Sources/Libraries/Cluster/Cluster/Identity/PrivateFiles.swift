import Glibc

/// Restricts a node's key files to the user that runs the node.
public enum PrivateFiles {
  /// The permission bits to clear on the data directory. The group may traverse it to the admin socket, but not list it.
  private static let directoryMask: mode_t = 0o067
  private static let keyMask: mode_t = 0o077

  /// Removes other users' access to a data directory and its keys. Returns a message for each path that was exposed.
  public static func protect(_ directory: String) throws(FileError) -> [String] {
    let pki = "\(directory)/pki"
    var lines: [String] = []
    for path in [directory, pki] {
      if try mend(path, directoryMask) { lines.append("other users could look into \(path), and no longer can") }
    }
    for path in files(in: directory) + files(in: pki) where isDraft(path) { unlink(path) }
    // Restrict the files too: anyone who can traverse the directory could read databases created by earlier versions.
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

  /// Clears the permission bits in `mask`, and returns whether any were set. Symbolic links are left alone.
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
