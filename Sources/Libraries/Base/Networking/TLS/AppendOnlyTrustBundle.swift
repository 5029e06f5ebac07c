import Synchronization

/// A trust bundle that can gain CAs while TLS contexts use it, but never lose one. Sessions verified under it can be resumed, so
/// removing trust requires new contexts.
public final class AppendOnlyTrustBundle: Sendable {
  private let current: Mutex<TrustBundle>

  public init(_ bundle: TrustBundle) { current = Mutex(bundle) }

  public var bundle: TrustBundle { current.withLock { $0 } }

  /// Uses `next` for future handshakes. Returns false and changes nothing unless it contains the whole current bundle.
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
    .members(AppendOnlyTrustBundle(bundle), required: required)
  }

  public static func reported(_ bundle: TrustBundle) -> TLSTrust { .reported(AppendOnlyTrustBundle(bundle)) }
}
