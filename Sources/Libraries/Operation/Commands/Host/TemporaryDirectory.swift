import FoundationEssentials
import Glibc
import Networking
import Primitives

/// A new directory in `$TMPDIR` that only this user may enter.
struct TemporaryDirectory {
  let path: String

  /// - Parameter purpose: a word for its name.
  init(for purpose: String) throws {
    let parent = currentEnvironment()["TMPDIR"].flatMap { $0.isEmpty ? nil : $0 } ?? "/tmp"
    path = "\(parent)/mesh-\(purpose)-\(hexString(secureRandom(count: 8)))"
    guard mkdir(path, 0o700) == 0 else {
      throw CommandFailure("cannot make a directory in \(parent): \(errorText(errno)); name another in TMPDIR")
    }
  }

  func remove() { try? FileManager.default.removeItem(atPath: path) }
}
