import Glibc

/// A file that the node cannot read, and can fetch or make again.
enum DamagedFile {
  /// Keeps it for whoever looks for the cause, in the place of an earlier one. Returns a sentence that says so.
  @discardableResult static func setAside(_ path: String, because reason: String) -> String {
    let aside = "\(path).damaged"
    guard rename(path, aside) == 0 else {
      // A full disk may have no room for a new name.
      unlink(path)
      return "\(path) was damaged (\(reason))"
    }
    chmod(aside, 0o600)
    return "\(path) was damaged (\(reason)), and is set aside as \(aside)"
  }
}
