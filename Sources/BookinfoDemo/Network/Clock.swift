import CLinux
import Primitives

extension Instant {
  /// The monotonic clock of this process.
  static func now() -> Instant {
    Instant(nanoseconds: cl_monotonic_nanoseconds())
  }
}
