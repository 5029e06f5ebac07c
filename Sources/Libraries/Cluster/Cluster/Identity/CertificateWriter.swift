import Networking
import Synchronization

/// Writes certificates in the background. They can be reissued, so a full or stalled disk must not delay their use.
enum CertificateWriter {
  /// Only the latest content per path is queued, which bounds memory if the disk stalls. Nil while no writer thread runs.
  private static let pending: Mutex<[String: [Certificate]]?> = Mutex(nil)

  static func write(_ certificates: [Certificate], to path: String) {
    try? replaceFile(path, with: certificates.flatMap(\.pem), mode: 0o644)
  }

  static func writeSoon(_ certificates: [Certificate], to path: String) {
    let needsThread: Bool = pending.withLock { files in
      let wasIdle = files == nil
      if wasIdle { files = [:] }
      files?[path] = certificates
      return wasIdle
    }
    guard needsThread else { return }
    let thread = StorageExecutor()
    thread.run { while let file = next() { write(file.value, to: file.key) } }
    thread.stop()
  }

  private static func next() -> (key: String, value: [Certificate])? {
    pending.withLock { files in
      let file = files?.popFirst()
      if file == nil { files = nil }
      return file
    }
  }
}
