import HTTPCodec
import SnapshotModel
import Traffic

extension GatewayListener {
  /// Changes a head as this listener does before policies and routes see it, for `explain`. Returns the listener's own answer.
  public func applyHeadRules(to head: inout RequestHead, in snapshot: MeshSnapshot) -> LocalReply? {
    let manager: ConnectionManager = ConnectionManager(settings, of: snapshot.settings.proxy, ProxyOptions())
    let isGRPC: Bool = head.headers.text(.contentType)?.hasPrefix("application/grpc") == true
    return HeadRules(manager: manager, isSecondHop: false).apply(to: &head, isGRPC: isGRPC)?.answer
  }
}
