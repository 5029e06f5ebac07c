import Glibc
import Primitives
import Synchronization

/// Named file descriptors that outlive a node's process. systemd holds copies during a restart, and a reload passes them to the
/// next process.
///
/// Storing a descriptor does not transfer its ownership. The owner must call `remove` before closing the descriptor. A name has
/// at most 255 printable ASCII characters and no colon.
public final class DescriptorStore: Sendable {
  /// The store ignores all calls until a node activates it.
  public static let shared = DescriptorStore()

  private enum Phase { case inactive, active, frozen }

  private struct State {
    var phase = Phase.inactive
    /// Descriptors inherited from the previous process and not yet claimed, by group and name. The store owns them.
    var inherited: [String: [String: Int32]] = [:]
    /// The descriptors in use by this process, by name. Their users own them.
    var kept: [String: Int32] = [:]
    /// The label under which systemd holds each descriptor: its name, or a shorter alias.
    var labels = StoreLabels()

    mutating func takeInherited(_ name: String) -> Int32? { inherited[group(of: name)]?.removeValue(forKey: name) }

    /// Records the descriptor and passes it to systemd.
    ///
    /// - Parameter isInherited: whether it came from the previous process. If so, any older label for it is withdrawn from systemd.
    mutating func keep(_ descriptor: Int32, as name: String, isInherited: Bool) {
      guard phase == .active else { return }
      kept[name] = descriptor
      // Use a short alias only if the next process can derive the full name from the socket.
      let label = labels.assign(name, alias: StoredSocket.name(of: descriptor) == name ? StoredSocket.alias(of: name) : nil)
      if isInherited { withdraw(possibleLabels(of: name).filter { $0 != label }) }
      // Disable polling, because systemd drops a polled descriptor at its first error.
      if let label { ServiceManager.notify("FDSTORE=1", "FDNAME=\(label)", "FDPOLL=0", descriptor: descriptor) }
    }

    func withdraw(_ labels: [String]) {
      guard phase == .active else { return }
      for label in labels { ServiceManager.notify("FDSTOREREMOVE=1", "FDNAME=\(label)") }
    }
  }

  /// Returns the name's prefix through its last hyphen, which all sockets bound to one address share.
  private static func group(of name: String) -> String { name.lastIndex(of: "-").map { String(name[...$0]) } ?? "" }

  private static func possibleLabels(of name: String) -> [String] { [name, StoredSocket.alias(of: name)].compactMap { $0 } }

  private let state = Mutex(State())

  /// Starts the store with the descriptors that were inherited from the previous process.
  public func activate(inheriting descriptors: [String: Int32]) {
    var fresh = State(phase: .active)
    for (name, descriptor) in descriptors { fresh.inherited[Self.group(of: name), default: [:]][name] = descriptor }
    state.withLock { $0 = fresh }
  }

  /// Stores a descriptor under a name that is not in use.
  public func keep(_ descriptor: Int32, as name: String) {
    state.withLock { $0.keep(descriptor, as: name, isInherited: false) }
  }

  /// Names of the previous process's descriptors that have not been taken, sorted.
  public func inheritedNames(withPrefix prefix: String) -> [String] {
    state.withLock { $0.inherited.values.flatMap(\.keys).filter { $0.hasPrefix(prefix) }.sorted() }
  }

  /// Returns the unclaimed inherited names in a group (see `group(of:)`), without scanning all names.
  func inheritedNames(inGroup group: String) -> [String] { state.withLock { $0.inherited[group]?.keys.sorted() ?? [] } }

  /// Makes the caller the owner of an inherited descriptor, which stays stored.
  public func take(_ name: String) -> Int32? {
    state.withLock { state in
      guard let descriptor = state.takeInherited(name) else { return nil }
      // Store it again, in case a failed successor removed it. systemd ignores duplicates.
      state.keep(descriptor, as: name, isInherited: true)
      return descriptor
    }
  }

  /// Ends the storing of a descriptor. One that was inherited and not taken is closed.
  public func remove(_ name: String) {
    state.withLock { state in
      state.kept[name] = nil
      if let descriptor = state.takeInherited(name) { close(descriptor) }
      state.withdraw(state.labels[name].map { [$0] } ?? Self.possibleLabels(of: name))
      state.labels.release(name)
    }
  }

  // MARK: Handing over

  /// The descriptors belong to the next process: this one must leave socket files and packet rules as they are.
  public var isFrozen: Bool { state.withLock { $0.phase == .frozen } }

  /// Freezes the store for the handover to the next process. Returns duplicates of all descriptors for the caller to close.
  public func freeze() -> [String: Int32] {
    state.withLock { state in
      state.phase = .frozen
      let copies = state.kept.mapValues { fcntl($0, F_DUPFD_CLOEXEC, 3) }.filter { $0.value >= 0 }
      defer { state.inherited = [:] }
      return copies.merging(state.inherited.values.joined().map { ($0.key, $0.value) }) { kept, _ in kept }
    }
  }

  /// Releases this process's references to the sockets, so that they close when the successor closes them. The descriptor numbers
  /// stay valid for their owners to close.
  public func relinquish() {
    let placeholder = open("/dev/null", O_RDONLY | O_CLOEXEC)
    guard placeholder >= 0 else { return }
    defer { close(placeholder) }
    state.withLock { for descriptor in $0.kept.values { dup2(placeholder, descriptor) } }
  }
}
