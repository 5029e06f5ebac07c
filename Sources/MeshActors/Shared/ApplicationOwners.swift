import Capture
import Cluster
import Glibc
import Networking
import Primitives
import Proxy
import Synchronization

/// Another user's program that listens where the node calls a workload.
public struct Stranger: Sendable, Hashable, CustomStringConvertible {
  public let user: uid_t
  public let address: SocketAddress

  public var description: String { "a program of another user (\(user)) listens on \(address)" }
}

/// The users that count as an application because they listened first. They matter only if nothing else identifies it.
public enum FirstOwners: Sendable, Hashable {
  case known(Set<uid_t>)
  /// Those that listen when the workload registers.
  case present
  /// Those that listen when the node first sees a listener.
  case awaited
}

/// Decides which users and listeners of the host are one workload's, for its health checks and for the proxy's threads.
///
/// The kernel names a socket's user and cgroup, but not its process. So a socket is the application's if it was made in the
/// workload's cgroup, or if its user is root, a named user, a first owner, or the user of one of the workload's processes.
public final class ApplicationOwners: ApplicationOwnership {
  private struct State {
    var first: Set<uid_t>?
    /// The users that were verified, each with the process that proved it, if one did.
    var verified: [uid_t: (process: CallingProcess?, until: Instant)] = [:]
    var listening: Set<uid_t> = []
    /// The users of the registrar's descendants, and when to look for them again.
    var descendants: (users: Set<uid_t>, until: Instant) = ([], .zero)
    var refused: (stranger: Stranger, until: Instant)?
  }

  /// For a registry entry whose workload has not registered with this process, so that its users are unknown.
  static let unregistered: ApplicationOwners = ApplicationOwners(named: [geteuid()], at: [], first: .known([]))
  private static let sockets: Mutex<SocketOwners> = Mutex(SocketOwners())

  private let named: Set<uid_t>
  private let places: [SocketAddress]
  private let registrar: pid_t?
  private let group: ControlGroup?
  private let state: Mutex<State> = Mutex(State())
  private let began: Instant = EventLoop.monotonicNow()

  /// - Parameters:
  ///   - places: the declared ports in the host's network.
  ///   - registrar: the process whose descendants belong to the application.
  init(named: Set<uid_t>, at places: [SocketAddress], first: FirstOwners, registrar: pid_t? = nil, group: ControlGroup? = nil) {
    self.named = named
    self.places = places
    self.registrar = registrar
    self.group = group
    if case .known(let users) = first { state.withLock { $0.first = users } }
    _ = survey()
    if first == .present { stopAwaitingFirstOwners() }
  }

  /// Nil while they are awaited.
  var firstOwners: Set<uid_t>? { state.withLock { $0.first } }

  /// The first owners, and the owners and descendants at the last survey, without the named users.
  var found: Set<uid_t> { state.withLock { $0.listening.union($0.first ?? []).union($0.descendants.users) }.subtracting(named) }

  /// The stranger that was last refused a connection at an address that surveys leave out, such as a Sidecar's `defaultEndpoint`.
  var strangerAtOtherAddress: Stranger? {
    state.withLock { $0.refused }.flatMap { EventLoop.monotonicNow() < $0.until ? $0.stranger : nil }
  }

  func stopAwaitingFirstOwners() { state.withLock { $0.first = $0.first ?? [] } }

  /// Looks at every declared port.
  ///
  /// - Parameter answering: a port that takes connections. If no listener is seen there, the kernel has to list them all.
  /// - Returns: a stranger, and the ports of this host at which no listener was seen.
  func survey(answering: SocketAddress? = nil) -> (stranger: Stranger?, silent: [SocketAddress]) {
    var listening: Set<uid_t> = []
    var stranger: Stranger?
    var silent: [SocketAddress] = []
    for place in places {
      let seen = Self.user(listeningAt: place)
      switch seen != nil || place == answering ? owner(at: place, seen: seen) : .nobody {
      case .application(let user): listening.insert(user)
      case .stranger(let user): stranger = stranger ?? Stranger(user: user, address: place)
      case .nobody: if Self.isOfThisHost(place) { silent.append(place) }
      case .elsewhere: break
      }
    }
    state.withLock { state in
      state.listening = listening
      if !listening.isEmpty { state.first = state.first ?? listening }
    }
    surveyDescendants()
    return (stranger, silent)
  }

  /// A command that starts as root may do its work as another user, as nginx does, and packet rules know it only by its users.
  /// Programs change their user at their start, so the pauses grow.
  private func surveyDescendants() {
    let now: Instant = EventLoop.monotonicNow()
    guard let registrar, group == nil, named.contains(0), state.withLock({ $0.descendants.until <= now }) else { return }
    let processes = processTree(from: registrar, atMost: WorkloadLimits.descendantsMax).dropFirst()
    let users: Set<uid_t> = Set(processes.compactMap { CallingProcess(id: $0).user })
    state.withLock { $0.descendants = (users, now + min((now - began) / 4, WorkloadLimits.userVerifiedFor)) }
  }

  public func owner(at address: SocketAddress, seen: uid_t?) -> ListenerOwner {
    if let seen, isKnown(seen) { return .application(seen) }
    // The kernel finds a listener on all addresses for another host's address, too.
    guard Self.isOfThisHost(address), let ip = address.ip, let port = address.port else { return .elsewhere }
    if let seen, isFirstOwner(seen) || hasProcess(of: seen) { return .application(seen) }
    let listeners = ListenerTable.ofThisHost.entries(port: port).map { ListenerTable.listeners(at: ip, among: $0) }
    // Asking again also keeps an application that has just ended from being taken for a stranger.
    guard let user = listeners.map({ $0.first?.user }) ?? Self.user(listeningAt: address) else { return .nobody }
    if user != seen, isKnown(user) || isFirstOwner(user) || hasProcess(of: user) { return .application(user) }
    if let group, listeners?.allSatisfy({ group.contains(id: $0.controlGroup) }) == true {
      verify(user, by: nil)
      return .application(user)
    }
    if !places.contains(address) {
      let until = EventLoop.monotonicNow() + WorkloadLimits.strangerReportedFor
      state.withLock { $0.refused = (Stranger(user: user, address: address), until) }
    }
    return .stranger(user)
  }

  public func runs(as user: uid_t) -> Bool {
    if firstOwners == nil { _ = survey() }
    return wasFound(user) || hasProcess(of: user)
  }

  private func isKnown(_ user: uid_t) -> Bool { user == 0 || named.contains(user) || wasFound(user) }

  private func wasFound(_ user: uid_t) -> Bool {
    state.withLock { $0.first?.contains(user) == true || $0.verified[user].map { EventLoop.monotonicNow() < $0.until } == true }
  }

  /// Makes a listener's user a first owner if those are awaited, together with the users at the other ports.
  private func isFirstOwner(_ user: uid_t) -> Bool {
    guard firstOwners == nil else { return wasFound(user) }
    let users = Set(places.filter(Self.isOfThisHost).compactMap(Self.user(listeningAt:)) + [user])
    state.withLock { $0.first = $0.first ?? users }
    return wasFound(user)
  }

  private func hasProcess(of user: uid_t) -> Bool {
    guard registrar != nil || group != nil else { return false }
    let last = state.withLock { $0.verified[user]?.process }.flatMap { $0.user == user && isMember($0) ? $0 : nil }
    guard let process = last ?? ProcessSearch.first(of: user, where: isMember) else { return false }
    verify(user, by: process)
    return true
  }

  /// The registrar itself is left out, since it may be root's although the application is not.
  private func isMember(_ process: CallingProcess) -> Bool {
    guard process.id != registrar else { return false }
    if let group, ControlGroup(ofProcess: process.id).map(group.contains) == true { return true }
    return registrar.map(process.lineage.contains) == true
  }

  private func verify(_ user: uid_t, by process: CallingProcess?) {
    let now = EventLoop.monotonicNow()
    state.withLock { state in
      state.verified = state.verified.filter { now < $0.value.until + WorkloadLimits.userVerifiedFor }
      state.verified[user] = (process, now + WorkloadLimits.userVerifiedFor)
    }
  }

  private static func user(listeningAt address: SocketAddress) -> uid_t? {
    sockets.withLock { $0.owner(ofListenerAt: address) }
  }

  private static func isOfThisHost(_ address: SocketAddress) -> Bool {
    address.ip.map { $0.isLoopback || $0.isBindable } == true
  }
}

extension WorkloadNeeds {
  /// Finds a workload's owners by `WorkloadFacts.key`.
  func application(on node: NodeName) -> @Sendable (String) -> (any ApplicationOwnership)? {
    let byKey = Dictionary(uniqueKeysWithValues: applications.map { ("\($0.key)@\(node)", $0.value) })
    return { byKey[$0] ?? ApplicationOwners.unregistered }
  }
}
