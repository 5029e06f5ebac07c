import Glibc
import Synchronization

/// A filter's name where a signal handler, or another thread, can read it at any time. So it is never freed, and kept only once.
struct CrashLabel: @unchecked Sendable {
  private static let all = Mutex<[String: CrashLabel]>([:])

  let text: UnsafePointer<CChar>?

  init(_ name: String) {
    self = Self.all.withLock { all in
      let label = all[name] ?? CrashLabel(text: strdup(name))
      all[name] = label
      return label
    }
  }

  private init(text: UnsafePointer<CChar>?) { self.text = text }
}
