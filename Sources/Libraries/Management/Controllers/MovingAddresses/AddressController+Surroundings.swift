import Membership
import MeshActors

extension AddressController {
  /// The node around the controller.
  package struct Surroundings: Sendable {
    /// The program of `addressHook`.
    let hook: String?
    let reasonNotReady: @Sendable () async -> String?
    /// Writes this node's row, on the control loop. False when that has failed.
    let publish: @Sendable ([AddressStance]) -> Bool
    /// Calls back once each proxy thread has had a turn.
    let askWorkers: @Sendable (_ done: @escaping @Sendable () -> Void) -> Void
    let tell: @Sendable (Notice) -> Void
    let acquired: @Sendable (_ address: String, _ claim: UInt64, _ reason: String) -> Void

    package init(
      hook: String?, reasonNotReady: @escaping @Sendable () async -> String?,
      publish: @escaping @Sendable ([AddressStance]) -> Bool,
      askWorkers: @escaping @Sendable (_ done: @escaping @Sendable () -> Void) -> Void,
      tell: @escaping @Sendable (Notice) -> Void,
      acquired: @escaping @Sendable (_ address: String, _ claim: UInt64, _ reason: String) -> Void
    ) {
      self.hook = hook
      self.reasonNotReady = reasonNotReady
      self.publish = publish
      self.askWorkers = askWorkers
      self.tell = tell
      self.acquired = acquired
    }
  }
}
