import Synchronization

/// The trust bundle of TLS contexts. It may gain authorities while they live, and never loses one: sessions that were verified under it
/// can be resumed, so whatever takes trust away needs new contexts.
public final class GrowingTrust: Sendable {
  private let current: Mutex<TrustBundle>

  public init(_ bundle: TrustBundle) { current = Mutex(bundle) }

  public var bundle: TrustBundle { current.withLock { $0 } }

  /// Takes the next bundle for the handshakes to come; false, and no change, when it lacks something of the present one.
  public func grow(to next: TrustBundle) -> Bool {
    current.withLock { present in
      guard next.extends(present) else { return false }
      present = next
      return true
    }
  }
}

extension TLSTrust {
  public static func members(_ bundle: TrustBundle, required: Bool = true) -> TLSTrust {
    .members(GrowingTrust(bundle), required: required)
  }

  public static func reported(_ bundle: TrustBundle) -> TLSTrust { .reported(GrowingTrust(bundle)) }
}
