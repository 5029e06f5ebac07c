import Glibc
import Networking
import Primitives

/// The users of the host who may connect to the ports that lend a workload's identity. Only a hardened cluster has them.
public struct PortUsers: Sendable {
  public struct Workload: Sendable {
    /// nil admits every user.
    let users: Set<uid_t>?
    /// Packet rules keep other processes from its egress listeners, whatever their user, but not from Unix sockets.
    let isCaptured: Bool

    public init(users: Set<uid_t>?, isCaptured: Bool) {
      self.users = users
      self.isCaptured = isCaptured
    }
  }

  /// By `WorkloadFacts.key`. The ports of a workload that is missing admit nobody.
  private let workloads: [String: Workload]
  let denied: DeniedAct.Report

  public init(_ workloads: [String: Workload], denied: @escaping DeniedAct.Report) {
    self.workloads = workloads
    self.denied = denied
  }

  /// nil where the user is not asked for.
  func users(at kind: ProxyListener.Kind) -> Set<uid_t>? {
    guard let key = kind.lendingWorkload else { return nil }
    guard let workload = workloads[key] else { return [] }
    if case .sidecar(_, let bind, _) = kind, workload.isCaptured, !bind.hasPrefix("unix://") { return nil }
    return workload.users
  }
}

extension ProxyListener.Kind {
  /// The workload as which any program of the host could call through such a port.
  public var lendingWorkload: String? {
    switch self {
    case .outbound(let key), .forward(let key, _, _), .sidecar(let key, _, _): key
    case .gateway, .udpGateway, .meshInbound, .captured, .names, .capturedInbound: nil
    }
  }
}

/// Holds the clients of one worker to the `PortUsers`.
final class PortUserCheck {
  private let owners = SocketOwners()

  /// A client whose user the kernel does not tell is refused.
  func admits(
    _ socket: borrowing Socket, from peer: SocketAddress, connectedTo local: SocketAddress, on port: ListeningPort,
    in state: ServingState
  ) -> Bool {
    let owner = peer.ip == nil ? try? socket.peerCredentials().user : owners.owner(ofClient: peer, connectedTo: local)
    guard let owner else { return false }
    if port.users?.contains(owner) == true { return true }
    let denial = Self.denial(of: owner, on: port)
    state.portUsers?.denied(denial)
    if port.isPlainHTTP { Self.respond(denial, on: socket) }
    return false
  }

  /// For a connection that was accepted before the cluster was hardened.
  func isForeign(_ caller: DownstreamConnectionInfo, in state: ServingState) -> Bool {
    guard let users = caller.port.users, let owner = owners.owner(ofClient: caller.address, connectedTo: caller.localAddress),
      !users.contains(owner)
    else { return false }
    state.portUsers?.denied(Self.denial(of: owner, on: caller.port))
    return true
  }

  private static func denial(of user: uid_t, on port: ListeningPort) -> DeniedAct {
    DeniedAct(
      .user(uid: user), mayNot: "call as \(port.listener.kind.lendingWorkload ?? "") through \(port.address)",
      needs: "the workload's own user", remedy: "start the workload with: mesh-node run --allow-user \(user)")
  }

  /// The request is not awaited, so that a refused client holds nothing.
  private static func respond(_ denial: DeniedAct, on socket: borrowing Socket) {
    let body = "\(denial)\n"
    let head = "HTTP/1.1 403 Forbidden\r\ncontent-type: text/plain\r\ncontent-length: \(body.utf8.count)\r\nconnection: close"
    _ = Array("\(head)\r\n\r\n\(body)".utf8).withUnsafeBytes { socket.write($0) }
    socket.shutdownWrite()
  }
}
