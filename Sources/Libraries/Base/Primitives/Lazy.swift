import Synchronization

/// A value that is computed once, on first use, from any thread.
///
/// The closure must read only immutable values, so that the result does not depend on when it runs. Once the value is computed,
/// reading it costs one atomic load. Only earlier reads take a lock.
public final class Lazy<Value: AnyObject & Sendable>: Sendable {
  /// The retained value's address, or 0 until it is computed, after which it never changes. It is a `UInt` because generic
  /// atomics look up type metadata on every load.
  @usableFromInline let known: Atomic<UInt>
  /// Released once the value is computed.
  private let initializer: Mutex<(@Sendable () -> Value)?>

  public init(_ make: @escaping @Sendable () -> Value) {
    known = Atomic(0)
    initializer = Mutex(make)
  }

  public init(_ value: Value) {
    known = Atomic(Self.bits(of: value))
    initializer = Mutex(nil)
  }

  deinit {
    guard let pointer = unsafe UnsafeRawPointer(bitPattern: known.load(ordering: .relaxed)) else { return }
    unsafe Unmanaged<Value>.fromOpaque(pointer).release()
  }

  private static func bits(of value: Value) -> UInt {
    UInt(bitPattern: unsafe Unmanaged.passRetained(value).toOpaque())
  }

  @inlinable var ifMade: Value? {
    guard let pointer = unsafe UnsafeRawPointer(bitPattern: known.load(ordering: .acquiring)) else { return nil }
    return unsafe Unmanaged<Value>.fromOpaque(pointer).takeUnretainedValue()
  }

  @inlinable public var value: Value { ifMade ?? made() }

  /// Whether the value has been computed.
  public var isMade: Bool { known.load(ordering: .acquiring) != 0 }

  /// The value, without caching it if it has to be computed.
  public var peek: Value {
    if let value = ifMade { return value }
    let make = initializer.withLock { $0 }
    return make?() ?? value
  }

  @usableFromInline @inline(never) func made() -> Value {
    initializer.withLock { initializer in
      if let value = ifMade { return value }
      guard let make = initializer else { preconditionFailure("a Lazy has either a value or an initializer") }
      let value = make()
      initializer = nil
      known.store(Self.bits(of: value), ordering: .releasing)
      return value
    }
  }
}
