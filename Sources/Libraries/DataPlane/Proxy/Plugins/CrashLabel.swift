import Glibc
import Synchronization

/// A filter's name that a signal handler or another thread can read at any time. It is interned and never freed.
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
