import Networking
import Primitives
import Synchronization
import Traffic

/// Keeps the `PeerReachability` of each other node, by its address, and sends the probes. Any thread may use it.
public final class PeerTable: Sendable {
  public typealias Member = (name: NodeName, isLive: Bool, incarnation: UInt64?)

  private struct Peer {
    var name: NodeName
    var reachability = PeerReachability()
    /// The address to probe, set when a connection first reports that the peer's response is overdue.
    var meshPort: SocketAddress?
    var timerAt: Instant = .distantFuture
    var incarnation: UInt64?
    var restartedAt: Instant?

    /// Detects a restart by a jump in the incarnation. A process begins with its start time in milliseconds, and a refutation adds only one.
    mutating func note(incarnation new: UInt64?, at now: Instant) {
      guard let new, let old = exchange(&incarnation, with: new) else { return }
      if new > old + ReachLimits.refutationsMax { restartedAt = now }
    }
  }

  private struct State {
    var peers: [String: Peer] = [:]
    var unreached: [String: Reach] = [:]
    var changed: @Sendable () -> Void = {}
  }

  private let loop: EventLoop
  private let state = Mutex(State())

  init(probingOn loop: EventLoop) { self.loop = loop }

  /// The peers that are silent or lost, by address.
  public var unreached: [String: Reach] { state.withLock { $0.unreached } }

  /// The peers that run according to gossip, and that have been silent for long enough to report it.
  public func outages(at now: Instant) -> [NodeName] {
    peers.compactMap { peer in
      guard peer.reachability.isLive, peer.reachability.reach != .reached, let since = peer.reachability.silentSince else {
        return nil
      }
      return now - since >= ReachLimits.outageMin ? peer.name : nil
    }
  }

  /// When each peer that has had an outage came back.
  public var returns: [NodeName: Instant] { peers.reduce(into: [:]) { $0[$1.name] = $1.reachability.returnedAt } }

  private var peers: [Peer] { state.withLock { Array($0.peers.values) } }

  /// `changed` is called on any thread, whenever `unreached` has changed.
  public func observe(_ changed: @escaping @Sendable () -> Void) { state.withLock { $0.changed = changed } }

  /// Sets the other cluster members, by address, and forgets all peers that are not among them.
  public func follow(_ members: [String: Member]) {
    let now = EventLoop.monotonicNow()
    let changed: [String: Member] = state.withLock { state in
      for (host, peer) in state.peers where members[host]?.name != peer.name {
        state.peers[host] = nil
        state.unreached[host] = nil
      }
      for (host, member) in members where state.peers[host] == nil { state.peers[host] = Peer(name: member.name) }
      for (host, member) in members { state.peers[host]?.note(incarnation: member.incarnation, at: now) }
      return members.filter { state.peers[$0.key]?.reachability.isLive != $0.value.isLive }
    }
    for (host, member) in changed {
      let silentSince: Instant = state.withLock { $0.peers[host]?.reachability.silentSince } ?? now
      feed(.gossip(isLive: member.isLive, isNewProcess: hasRestarted(host, since: silentSince)), for: host)
    }
  }

  /// The address under which the node of this name is kept.
  func host(ofNode name: String) -> String? { state.withLock { $0.peers.first { $0.value.name.string == name }?.key } }

  /// Whether gossip has shown a new process at this address since then.
  func hasRestarted(_ host: String, since moment: Instant) -> Bool {
    state.withLock { $0.peers[host]?.restartedAt }.map { $0 > moment } ?? false
  }

  func doubt(_ host: String, at meshPort: SocketAddress, roundTrip: Duration) {
    state.withLock { $0.peers[host]?.meshPort = meshPort }
    feed(.doubt(roundTrip: roundTrip), for: host)
  }

  func feed(_ input: PeerReachability.Input, for host: String) {
    let changed: (@Sendable () -> Void)? = state.withLock { state in
      guard var peer = state.peers[host] else { return nil }
      let now = EventLoop.monotonicNow()
      let before = peer.reachability.reach
      if peer.reachability.handle(input, at: now), let address = peer.meshPort {
        loop.post { [self] in PeerProbe.send(to: address, on: loop) { self.feed($0, for: host) } }
      }
      if let deadline = peer.reachability.nextDeadline, deadline < peer.timerAt {
        peer.timerAt = deadline
        loop.post { [self] in loop.schedule(after: deadline - loop.now) { self.tick(host, plannedFor: deadline) } }
      }
      state.peers[host] = peer
      guard peer.reachability.reach != before else { return nil }
      state.unreached[host] = peer.reachability.reach == .reached ? nil : peer.reachability.reach
      return state.changed
    }
    changed?()
  }

  private func tick(_ host: String, plannedFor deadline: Instant) {
    state.withLock { if $0.peers[host]?.timerAt == deadline { $0.peers[host]?.timerAt = .distantFuture } }
    feed(.tick, for: host)
  }
}
