import Consensus
import Dispatch
import Networking
import Primitives
import Synchronization
import Transport

/// Fetches the running control nodes' states for quorum recovery, using the identity of a stopped node.
public final class SurvivorSurvey: Sendable {
  public struct Result: Sendable {
    public var states: [NodeName: ControlState] = [:]
    /// A leader that one of the survivors follows, which shows that the cluster has a quorum.
    public var leader: NodeName?
    /// A peer's refusal, if the cluster was already recovered without this node or another host now uses its name.
    public var objection: String?
  }

  private struct Progress {
    var result = Result()
    /// The nodes whose state is still incomplete, each with the bytes that have arrived.
    var awaited: [NodeName: [UInt8]] = [:]
  }

  private let progress: Mutex<Progress> = Mutex(Progress())
  private let progressChanged = DispatchSemaphore(value: 0)

  public init() {}

  /// Blocks until each node has answered or failed.
  package func ask(_ peers: [NodeName: SocketAddress], as local: LocalNode, _ credentials: LinkCredentials, keys: MemberKeys)
    throws
    -> Result
  {
    progress.withLock { $0.awaited = peers.mapValues { _ in [] } }
    let loop = try EventLoop(name: "survey")
    let links = try LinkNetwork(loop: loop, local: local, credentials: credentials) { [self] in note($0) }
    try loop.start()
    defer {
      loop.stop()
      loop.join()
      withExtendedLifetime(links) {}
    }
    links.prove(keys)
    links.learn(peers)
    links.onFrame(.rollCall) { [self] _, body in
      guard case .answer(let answer)? = try? HealthPollMessage(decoding: body), let leader = answer.leader else { return }
      if leader != local.name { progress.withLock { $0.result.leader = leader } }
    }
    links.onFrame(.catchUp) { [self] node, body in
      guard case .state(let piece)? = try? CatchUpMessage(decoding: body), let next = take(piece, from: node) else { return }
      links.send(.catchUp, .urgent, to: node, body: next.encoded())
    }
    for node in peers.keys {
      links.send(.rollCall, .urgent, to: node, body: HealthPollMessage.ask.encoded())
      links.send(.catchUp, .urgent, to: node, body: CatchUpMessage.pullState(at: nil, offset: 0).encoded())
    }
    let silence = (LinkLimits.connectTimeout + LinkLimits.handshakeTimeout).inSeconds
    // Wait until no node is awaited, or until nothing has happened for as long as opening a link may take.
    while progress.withLock({ !$0.awaited.isEmpty }), progressChanged.wait(timeout: .now() + silence) == .success {}
    return progress.withLock { $0.result }
  }

  private func note(_ event: LinkEvent) {
    if case .refused(let code, true, _, _, let text) = event, code == .formerVoter || code == .nameInUse {
      progress.withLock { $0.result.objection = text }
    }
    switch event {
    case .failed(let node?, _, _), .refused(_, _, let node?, _, _), .down(let node, _, _):
      if progress.withLock({ $0.awaited.removeValue(forKey: node) }) != nil { progressChanged.signal() }
    default: break
    }
  }

  /// Stores one chunk of a node's state, and returns the request for the next chunk.
  private func take(_ piece: CatchUpMessage.StatePiece, from node: NodeName) -> CatchUpMessage? {
    defer { progressChanged.signal() }
    return progress.withLock { progress in
      guard var bytes = progress.awaited.removeValue(forKey: node), !piece.bytes.isEmpty else { return nil }
      if piece.offset == 0 { bytes = [] }
      bytes += piece.bytes
      guard bytes.count < piece.total else {
        progress.result.states[node] = try? ControlState(restoring: bytes)
        return nil
      }
      progress.awaited[node] = bytes
      return .pullState(at: piece.index, offset: bytes.count)
    }
  }
}
