import Primitives
import Synchronization

/// Tracks death watches on actors across nodes, in both directions. A watch is tied to its link and resent on the next.
///
/// A callback may be the last owner of an actor, whose end takes the lock again. So none is called or released under the lock.
final class WatchTable: Sendable {
  typealias Told = @Sendable (Termination) -> Void

  private let carrier: any FrameCarrier
  /// Returns the life of the local actor with a name, and with a life if one is given; nil if there is none.
  private let life: @Sendable (String, UInt64?) -> UInt64?
  private let pause: @Sendable (Duration) async throws -> Void
  private let state = Mutex(State())

  /// An actor that is watched from here.
  private struct Watched {
    var watchers: [Watcher: Told] = [:]
    /// The watch's number on the wire, a new one each time it is sent; zero for local actors.
    var number: UInt64 = 0
    /// The link on which the watch was sent; nil while it has to be resent.
    var link: LinkID?
    /// Nil until the actor's node has confirmed the watch.
    var life: UInt64?
  }

  /// A watch that a peer has made of an actor here.
  private struct Served: Hashable {
    var peer: LinkPeer
    var number: UInt64
  }

  private struct State {
    var watched: [MeshActorID: Watched] = [:]
    var numbers: [UInt64: MeshActorID] = [:]
    var byNode: [NodeName: Set<MeshActorID>] = [:]
    var byWatcher: [Watcher: Set<MeshActorID>] = [:]
    var nextNumber: UInt64 = 1
    var watchers = 0

    /// By link and by the number of a peer's watch, the life of the local actor that it is for.
    var served: [LinkID: [UInt64: UInt64]] = [:]
    /// The peers' watches of each local life.
    var servedOf: [UInt64: Set<Served>] = [:]
    /// The IDs by which each local life is watched from here.
    var localOf: [UInt64: Set<MeshActorID>] = [:]
    var servedCount = 0
    /// Frames that met a full send queue and must be retried.
    var unsent: [NodeName: [(peer: LinkPeer, frame: Frame)]] = [:]

    var gone: Set<NodeName> = []
    var retries: [NodeName: Task<Void, Never>] = [:]
    var isClosed = false
  }

  init(
    carrier: any FrameCarrier, life: @escaping @Sendable (String, UInt64?) -> UInt64?,
    pause: @escaping @Sendable (Duration) async throws -> Void
  ) {
    self.carrier = carrier
    self.life = life
    self.pause = pause
  }

  // MARK: Watching

  func watch(_ actor: MeshActorID, for watcher: Watcher, told: @escaping Told) throws(MeshError) {
    let result = state.withLock { state in Result { () throws(MeshError) in try add(actor, watcher, told, &state) } }
    if let gone = try result.get() { told(gone) }
  }

  /// Returns why the actor is gone already, if it is.
  private func add(_ actor: MeshActorID, _ watcher: Watcher, _ told: @escaping Told, _ state: inout State) throws(MeshError)
    -> Termination?
  {
    guard state.watched[actor]?.watchers[watcher] == nil else { return nil }
    guard !state.isClosed else { throw MeshError(.unavailable, "this node is shutting down") }
    guard state.watchers < CallLimits.watchesMax else {
      throw MeshError(.overloaded, "\(CallLimits.watchesMax) watches are kept on this node")
    }
    let isLocal = actor.node == carrier.localNode
    if !isLocal, state.gone.contains(actor.node) { return .nodeGone }
    if state.watched[actor] == nil, isLocal {
      guard let life = life(actor.name, actor.life) else { return .absent }
      state.watched[actor] = Watched(life: life)
      state.localOf[life, default: []].insert(actor)
    } else if state.watched[actor] == nil {
      guard carrier.link(to: actor.node) != nil else { throw .unreachable(actor.node, "no address is known") }
      guard state.byNode[actor.node, default: []].count < CallLimits.watchesPerPeerMax else {
        throw MeshError(.overloaded, "\(CallLimits.watchesPerPeerMax) actors of \(actor.node) are watched from this node")
      }
      state.watched[actor] = Watched()
      state.byNode[actor.node, default: []].insert(actor)
      send(actor, &state)
    }
    state.watched[actor]?.watchers[watcher] = told
    state.byWatcher[watcher, default: []].insert(actor)
    state.watchers += 1
    return nil
  }

  func unwatch(_ actor: MeshActorID, for watcher: Watcher) {
    let callbacks = state.withLock { state -> [Told] in
      let own: Set<MeshActorID> = state.byWatcher[watcher] ?? []
      // An actor may have been watched by a found reference and be given up by a passed one, or the reverse.
      let keys: [MeshActorID] = own.contains(actor) ? [actor] : own.filter { $0.overlaps(actor) }
      return keys.compactMap { forget(watcher, $0, &state) }
    }
    withExtendedLifetime(callbacks) {}
  }

  /// Cancels all watches of a terminated watcher.
  func forget(_ watcher: Watcher) {
    let callbacks = state.withLock { state in (state.byWatcher[watcher] ?? []).compactMap { forget(watcher, $0, &state) } }
    withExtendedLifetime(callbacks) {}
  }

  private func forget(_ watcher: Watcher, _ actor: MeshActorID, _ state: inout State) -> Told? {
    guard let told = state.watched[actor]?.watchers.removeValue(forKey: watcher) else { return nil }
    state.watchers -= 1
    Self.remove(actor, from: &state.byWatcher, at: watcher)
    guard let watched = state.watched[actor], watched.watchers.isEmpty else { return told }
    _ = drop(actor, &state)
    // If this frame is lost, the peer only keeps a stale entry until the link closes.
    if let link = watched.link { _ = carrier.send(Frame(kind: .unwatch, lane: .calls, id: watched.number), on: link) }
    return told
  }

  private static func remove<Key: Hashable>(_ actor: MeshActorID, from index: inout [Key: Set<MeshActorID>], at key: Key) {
    index[key]?.remove(actor)
    if index[key]?.isEmpty == true { index[key] = nil }
  }

  /// Removes a watched actor with its watchers; the caller tells them, outside of the lock.
  private func drop(_ actor: MeshActorID, _ state: inout State) -> [Told] {
    guard let watched = state.watched.removeValue(forKey: actor) else { return [] }
    if watched.number != 0 { state.numbers[watched.number] = nil }
    Self.remove(actor, from: &state.byNode, at: actor.node)
    if let life = watched.life { Self.remove(actor, from: &state.localOf, at: life) }
    for watcher in watched.watchers.keys { Self.remove(actor, from: &state.byWatcher, at: watcher) }
    state.watchers -= watched.watchers.count
    return Array(watched.watchers.values)
  }

  /// Sends the watch on the current link, or schedules a retry.
  private func send(_ actor: MeshActorID, _ state: inout State) {
    guard var watched = state.watched[actor] else { return }
    if watched.number != 0 { state.numbers[watched.number] = nil }
    watched.number = state.nextNumber
    watched.link = nil
    state.nextNumber &+= 1
    state.numbers[watched.number] = actor
    let request = WatchRequest(actor: actor.name, life: watched.life ?? actor.life ?? 0)
    let frame = Frame(kind: .watch, lane: .calls, id: watched.number, body: request.body)
    if let link = carrier.link(to: actor.node), carrier.send(frame, on: link) == .queued { watched.link = link }
    state.watched[actor] = watched
    if watched.link == nil { retry(actor.node, &state) }
  }

  // MARK: Told by peers

  func receivedWatching(_ number: UInt64, life: UInt64, from peer: LinkPeer) {
    state.withLock { state in
      guard let actor = state.numbers[number], state.watched[actor]?.link == peer.link else { return }
      state.watched[actor]?.life = life
    }
  }

  func receivedTerminated(_ number: UInt64, _ termination: Termination, from peer: LinkPeer) {
    let (told, wasConfirmed) = state.withLock { state -> ([Told], Bool) in
      guard let actor = state.numbers[number], let watched = state.watched[actor], watched.link == peer.link else {
        return ([], false)
      }
      return (drop(actor, &state), watched.life != nil)
    }
    // The peer answers `ended` to a new watch and to a resent one alike. If it never confirmed the watch, the actor was absent.
    let reason: Termination = termination == .ended && !wasConfirmed ? .absent : termination
    for tell in told { tell(reason) }
  }

  // MARK: Watched by peers

  func receivedWatch(_ number: UInt64, _ request: WatchRequest, from peer: LinkPeer) {
    state.withLock { state in
      guard !state.isClosed, state.served[peer.link]?[number] == nil else { return }
      let answer: Frame
      if state.served[peer.link, default: [:]].count >= CallLimits.watchesPerPeerMax
        || state.servedCount >= CallLimits.watchesServedMax
      {
        answer = Frame(kind: .terminated, lane: .calls, id: number, body: Termination.refused.body)
      } else if let life = life(request.actor, request.life == 0 ? nil : request.life) {
        state.served[peer.link, default: [:]][number] = life
        state.servedOf[life, default: []].insert(Served(peer: peer, number: number))
        state.servedCount += 1
        answer = Frame(kind: .watching, lane: .calls, id: number, body: WatchedLife(life: life).body)
      } else {
        let termination: Termination = request.life == 0 ? .absent : .ended
        answer = Frame(kind: .terminated, lane: .calls, id: number, body: termination.body)
      }
      send(answer, to: peer, &state)
    }
  }

  func receivedUnwatch(_ number: UInt64, from peer: LinkPeer) {
    state.withLock { forget(Served(peer: peer, number: number), &$0) }
  }

  private func forget(_ served: Served, _ state: inout State) {
    guard let life = state.served[served.peer.link]?.removeValue(forKey: served.number) else { return }
    if state.served[served.peer.link]?.isEmpty == true { state.served[served.peer.link] = nil }
    state.servedOf[life]?.remove(served)
    if state.servedOf[life]?.isEmpty == true { state.servedOf[life] = nil }
    state.servedCount -= 1
  }

  private func send(_ frame: Frame, to peer: LinkPeer, _ state: inout State) {
    // Retry only if the queue is full. If the link has closed, the peer renews its watch on the next link.
    guard carrier.send(frame, on: peer.link) == .queueFull else { return }
    state.unsent[peer.node, default: []].append((peer, frame))
    retry(peer.node, &state)
  }

  // MARK: Ends

  /// A local actor has ended. Called when its name is free already, or taken by another.
  func ended(life: UInt64) {
    let told = state.withLock { state -> [Told] in
      for served in state.servedOf[life] ?? [] {
        forget(served, &state)
        send(Frame(kind: .terminated, lane: .calls, id: served.number, body: Termination.ended.body), to: served.peer, &state)
      }
      return (state.localOf[life] ?? []).flatMap { drop($0, &state) }
    }
    for tell in told { tell(.ended) }
  }

  func linkClosed(_ peer: LinkPeer) {
    state.withLock { state in
      for number in state.served[peer.link, default: [:]].keys { forget(Served(peer: peer, number: number), &state) }
      state.unsent[peer.node]?.removeAll { $0.peer == peer }
      var isBroken = false
      for actor in state.byNode[peer.node] ?? [] where state.watched[actor]?.link == peer.link {
        state.watched[actor]?.link = nil
        isBroken = true
      }
      if isBroken { retry(peer.node, &state) }
    }
  }

  /// Sets the full list of nodes that are dead or have left. Returns the newly added ones.
  func update(gone: Set<NodeName>) -> Set<NodeName> {
    let (new, told) = state.withLock { state -> (Set<NodeName>, [Told]) in
      let new = gone.subtracting(state.gone)
      state.gone = gone
      var told: [Told] = []
      for node in new.sorted() {
        for actor in state.byNode[node] ?? [] { told += drop(actor, &state) }
        state.retries.removeValue(forKey: node)?.cancel()
      }
      return (new, told)
    }
    for tell in told { tell(.nodeGone) }
    return new
  }

  func close() {
    let former = state.withLock { exchange(&$0, with: State(isClosed: true)) }
    for task in former.retries.values { task.cancel() }
  }

  // MARK: Trying again

  /// Resends the node's pending frames with backoff until the link has accepted them all.
  private func retry(_ node: NodeName, _ state: inout State) {
    guard !state.isClosed, state.retries[node] == nil, !state.gone.contains(node) else { return }
    state.retries[node] = Task { [weak self, pause] in
      var backoff = LinkLimits.redial
      while true {
        do { try await pause(backoff.next()) } catch { return }
        guard let self, !self.sendWaiting(for: node) else { return }
      }
    }
  }

  /// Sends the frames and watches that wait for the node. Returns whether nothing is left to send.
  private func sendWaiting(for node: NodeName) -> Bool {
    state.withLock { state in
      let unsent = state.unsent.removeValue(forKey: node) ?? []
      for (index, item) in unsent.enumerated() {
        let result = carrier.send(item.frame, on: item.peer.link)
        guard result == .queueFull else { continue }
        // Keep this frame and all later ones for the next attempt.
        state.unsent[node] = Array(unsent[index...])
        break
      }
      for actor in state.byNode[node] ?? [] where state.watched[actor]?.link == nil { send(actor, &state) }
      let isDone =
        state.unsent[node] == nil && (state.byNode[node] ?? []).allSatisfy { state.watched[$0]?.link != nil }
      if isDone { state.retries[node] = nil }
      return isDone
    }
  }

  /// The numbers of watches made by this node and by its peers.
  var counts: (made: Int, served: Int) { state.withLock { ($0.watchers, $0.servedCount) } }
}
