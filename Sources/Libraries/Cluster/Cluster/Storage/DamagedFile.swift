import Glibc

/// A file that the node cannot read, and can fetch or make again.
enum DamagedFile {
  /// Renames the file for later diagnosis, replacing any earlier such file. Returns a message that says so.
  @discardableResult static func setAside(_ path: String, because reason: String) -> String {
    let aside = "\(path).damaged"
    guard rename(path, aside) == 0 else {
      // Delete the file instead, because renaming can fail on a full disk.
      unlink(path)
      return "\(path) was damaged (\(reason))"
    }
    chmod(aside, 0o600)
    return "\(path) was damaged (\(reason)), and is set aside as \(aside)"
  }
}
