import Membership
import MeshActors

extension VIPController {
  /// The controller's dependencies on the rest of the node.
  package struct Surroundings: Sendable {
    /// The program of `addressHook`.
    let hook: String?
    let reasonNotReady: @Sendable () async -> String?
    /// Publishes this node's VIP claims in the registry, on the control loop. Returns false on failure.
    let publish: @Sendable ([VIPClaim]) -> Bool
    /// Calls back once every proxy thread has run an event loop iteration.
    let askWorkers: @Sendable (_ done: @escaping @Sendable () -> Void) -> Void
    let tell: @Sendable (Notice) -> Void
    let acquired: @Sendable (_ address: String, _ claim: UInt64, _ reason: String) -> Void

    package init(
      hook: String?, reasonNotReady: @escaping @Sendable () async -> String?,
      publish: @escaping @Sendable ([VIPClaim]) -> Bool,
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
