import Primitives

/// How much of the limit for one callback a filter may use.
///
/// A first loop cannot be told from honest work, such as hashing a password or collecting garbage, so it gets the whole limit.
/// For a while after that, a callback gets only what its bytes and the filter's past justify.
struct FilterAllowance {
  private(set) var restrainedUntil = Instant.zero
  /// The largest share that a finished callback has needed beyond that for its bytes.
  private var needed = 0.0

  /// From 0 to 1.
  func share(at now: Instant, bytes: @autoclosure () -> Int) -> Double {
    now < restrainedUntil ? min(1, max(FilterLimits.restrainedShare, 2 * needed) + Self.share(of: bytes())) : 1
  }

  mutating func finished(using share: Double, bytes: @autoclosure () -> Int) {
    if share > needed { needed = max(needed, share - Self.share(of: bytes())) }
  }

  /// Overruns of a restrained filter do not prolong its restraint, so that an honest one gets the whole limit back.
  mutating func overran(at now: Instant) { if now >= restrainedUntil { restrainedUntil = now + FilterLimits.restraint } }

  private static func share(of bytes: Int) -> Double { Double(bytes) / Double(FilterLimits.bytesForWholeLimit) }
}
