import Glibc
import Synchronization

/// Descriptors that outlive a node's process, by name. systemd holds copies while the process is restarted, and a reload passes
/// them to the successor.
///
/// Owners keep their descriptors, and `remove` them before closing. Names have at most 255 printable ASCII characters and no colon.
public final class DescriptorStore: Sendable {
  /// It ignores all calls until a node activates it.
  public static let shared = DescriptorStore()

  private enum Phase { case inactive, active, frozen }

  private struct State {
    var phase = Phase.inactive
    /// From the previous process and not taken yet. The store owns these.
    var inherited: [String: Int32] = [:]
    var kept: [String: Int32] = [:]
  }

  private let state = Mutex(State())

  /// - Parameter descriptors: those of the previous process.
  public func activate(inheriting descriptors: [String: Int32]) {
    state.withLock { $0 = State(phase: .active, inherited: descriptors) }
  }

  /// Stores a descriptor under a name that is not in use.
  public func keep(_ descriptor: Int32, as name: String) {
    state.withLock { state in
      guard state.phase == .active else { return }
      state.kept[name] = descriptor
      // Polled descriptors are dropped at their first error.
      ServiceManager.notify("FDSTORE=1", "FDNAME=\(name)", "FDPOLL=0", descriptor: descriptor)
    }
  }

  /// Names of the previous process's descriptors that have not been taken, sorted.
  public func inheritedNames(withPrefix prefix: String) -> [String] {
    state.withLock { $0.inherited.keys.filter { $0.hasPrefix(prefix) }.sorted() }
  }

  /// Makes the caller the owner of an inherited descriptor, which stays stored.
  public func take(_ name: String) -> Int32? {
    guard let descriptor = state.withLock({ $0.inherited.removeValue(forKey: name) }) else { return nil }
    // A successor that failed may have removed it. systemd ignores a descriptor that it has.
    keep(descriptor, as: name)
    return descriptor
  }

  /// Ends the storing of a descriptor. One that was inherited and not taken is closed.
  public func remove(_ name: String) {
    state.withLock { state in
      state.kept[name] = nil
      if let descriptor = state.inherited.removeValue(forKey: name) { close(descriptor) }
      if state.phase == .active { ServiceManager.notify("FDSTOREREMOVE=1", "FDNAME=\(name)") }
    }
  }

  // MARK: Handing over

  /// The descriptors belong to the next process: this one must leave socket files and packet rules as they are.
  public var isFrozen: Bool { state.withLock { $0.phase == .frozen } }

  /// Fixes the contents for the next process. Returns copies of all descriptors, which the caller closes.
  public func freeze() -> [String: Int32] {
    state.withLock { state in
      state.phase = .frozen
      let copies = state.kept.mapValues { fcntl($0, F_DUPFD_CLOEXEC, 3) }.filter { $0.value >= 0 }
      defer { state.inherited = [:] }
      return copies.merging(state.inherited) { kept, _ in kept }
    }
  }

  /// Lets go of the sockets that are still open here, so that they end when the successor closes them. Their numbers stay valid for
  /// their owners to close.
  public func relinquish() {
    let placeholder = open("/dev/null", O_RDONLY | O_CLOEXEC)
    guard placeholder >= 0 else { return }
    defer { close(placeholder) }
    state.withLock { for descriptor in $0.kept.values { dup2(placeholder, descriptor) } }
  }
}
