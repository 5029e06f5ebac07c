import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry
import Traffic

// What a node does to each request that it reads, before any rule sees it.
extension RequestHead {
  /// Hop-by-hop headers go before the mesh adds its own, so that a client's `Connection` header cannot remove those (RFC 9112).
  @inline(__always) mutating func removeHopByHop() {
    headers.removeHopByHop(keepingUpgrade: wantsUpgrade)
    if wantsUpgrade { headers.add(Names.connection, Names.upgradeValue) }
  }

  /// Adds the scheme and the request id, where they are missing. Returns the id that it has made.
  @inline(__always) mutating func complete(wantsID: @autoclosure () -> Bool, random: inout SeededGenerator) -> RequestID? {
    if !lend(&headers, to: { $0.contains(.forwardedProto) }) { headers.add(Names.forwardedHTTP) }
    guard !lend(&headers, to: { $0.contains(.requestID) }), wantsID() else { return nil }
    let id = RequestID(using: &random)
    headers.generate(Names.requestID, atMost: RequestID.byteCount) { id.write(to: &$0) }
    return id
  }

  /// Validates and normalises a request again for a call within this node, as the destination's node would for a remote call. A route or
  /// filter may have rewritten it, for example from `/api/admin` to `//admin`. Returns the reply if the request is now invalid.
  @inline(__always) mutating func arrive(at target: InboundTarget, in state: ServingState, on worker: Worker) -> LocalReply? {
    do throws(MessageError) {
      try readAgain(by: state.pathNormalization)
    } catch {
      return ProxyReply(error).answer
    }
    removeHopByHop()
    headers.remove(Names.neverFromNodes)
    headers.remove(Names.overrides)
    _ = complete(wantsID: !state.manager(at: target).defaults.headers.leavesOutRequestID, random: &worker.random)
    return nil
  }
}
