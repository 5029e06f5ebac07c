import Glibc
import Networking
import Primitives

/// The OS users who may connect to ports that confer a workload's identity. Only hardened clusters restrict them.
public struct PortUsers: Sendable {
  public struct Workload: Sendable {
    /// nil admits every user.
    let users: Set<uid_t>?
    /// Whether the workload is captured. Packet rules then protect its egress listeners, except Unix sockets.
    let isCaptured: Bool

    public init(users: Set<uid_t>?, isCaptured: Bool) {
      self.users = users
      self.isCaptured = isCaptured
    }
  }

  /// By `WorkloadFacts.key`. The ports of a workload that is missing admit nobody.
  private let workloads: [String: Workload]
  let denied: DeniedAction.Report

  public init(_ workloads: [String: Workload], denied: @escaping DeniedAction.Report) {
    self.workloads = workloads
    self.denied = denied
  }

  /// The users who may connect to a listener; nil if the user is not checked.
  func users(at kind: ProxyListener.Kind) -> Set<uid_t>? {
    guard let key = kind.lendingWorkload else { return nil }
    guard let workload = workloads[key] else { return [] }
    if case .sidecar(_, let bind, _) = kind, workload.isCaptured, !bind.hasPrefix("unix://") { return nil }
    return workload.users
  }
}

extension ProxyListener.Kind {
  /// The workload whose identity any program on the host could use through this kind of port.
  public var lendingWorkload: String? {
    switch self {
    case .outbound(let key), .forward(let key, _, _), .sidecar(let key, _, _): key
    case .gateway, .udpGateway, .meshInbound, .captured, .names, .capturedInbound: nil
    }
  }
}

/// Enforces `PortUsers` on the clients of one worker.
final class PortUserCheck {
  let owners = SocketOwners()

  /// Whether the client's OS user may connect. A client whose user the kernel cannot report is rejected.
  func admits(
    _ socket: borrowing Socket, from peer: SocketAddress, connectedTo local: SocketAddress, on port: ListeningPort,
    in state: ServingState
  ) -> Bool {
    let owner = peer.ip == nil ? try? socket.peerCredentials().user : owners.owner(ofClient: peer, connectedTo: local)
    guard let owner else { return false }
    if port.users?.contains(owner) == true { return true }
    // A program calls as soon as it has changed its user or opened its port, which is before a snapshot can list that user.
    if state.application(ofLocal: port.localWorkload)?.runs(as: owner) == true { return true }
    let denial = Self.denial(of: owner, on: port)
    state.portUsers?.denied(denial)
    if port.isPlainHTTP { Self.respond(denial, on: socket) }
    return false
  }

  /// Whether a connection that was accepted before the cluster was hardened belongs to a disallowed user.
  func isForeign(_ caller: DownstreamConnectionInfo, in state: ServingState) -> Bool {
    guard let users = caller.port.users, let owner = owners.owner(ofClient: caller.address, connectedTo: caller.localAddress),
      !users.contains(owner)
    else { return false }
    state.portUsers?.denied(Self.denial(of: owner, on: caller.port))
    return true
  }

  private static func denial(of user: uid_t, on port: ListeningPort) -> DeniedAction {
    DeniedAction(
      .user(uid: user), mayNot: "call as \(port.listener.kind.lendingWorkload ?? "") through \(port.address)",
      needs: "the workload's own user", remedy: "start the workload with: mesh-node run --allow-user \(user)")
  }

  /// Sends the denial without waiting for the request, so that a rejected client holds no resources.
  private static func respond(_ denial: DeniedAction, on socket: borrowing Socket) {
    let body = "\(denial)\n"
    let head = "HTTP/1.1 403 Forbidden\r\ncontent-type: text/plain\r\ncontent-length: \(body.utf8.count)\r\nconnection: close"
    _ = Array("\(head)\r\n\r\n\(body)".utf8).withUnsafeBytes { socket.write($0) }
    socket.shutdownWrite()
  }
}
