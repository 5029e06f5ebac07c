import HTTPCodec
import Traffic

/// Receives the events of a `ClusterCall`. All come on the worker's thread, and none before `begin` has returned.
protocol ClusterCallObserver: AnyObject {
  /// A streaming call is open: bytes that are written from now on go out.
  func callOpened()
  func callResponded(_ head: borrowing ResponseHead)
  func callReceived(_ bytes: UnsafeBufferPointer<UInt8>)
  /// Called exactly once.
  ///
  /// - Parameter error: nil when the answer is whole.
  func callEnded(_ error: ProxyError?, trailers: HeaderBlock?)
}

extension ClusterCallObserver {
  func callOpened() {}
}
