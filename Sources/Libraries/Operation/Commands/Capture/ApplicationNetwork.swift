import AdminProtocol
import CLinux
import Capture
import Glibc
import Networking
import Synchronization

/// A network namespace in which all connections and DNS queries of an application are redirected to the node. The namespace is
/// either a container's, or a new one that has only a loopback interface and needs no privilege to create.
///
/// The node runs outside the namespace, so this process enters it and creates sockets there for the node: listeners at which
/// the captured calls arrive, and sockets with which the node connects to the application.
final class ApplicationNetwork {
  /// The name of the Unix socket from which the node gets sockets inside this namespace.
  let name: String
  private let maker: SocketMaker
  private let thread: BackgroundThread
  /// Owns the rules in a container, so they are removed when this process exits.
  private let nftables: Nftables
  private var rules: NamespaceRules

  /// Re-executes this program if it is still in the host's network namespace.
  ///
  /// - Parameter hostAddress: is made a local address in the new namespace too.
  convenience init(with hostAddress: IPAddress, for node: AdminClient) throws {
    try Self.enter(hostAddress)
    try self.init(NamespaceRules(), isV6: hostAddress.isV6, for: node)
  }

  /// Sets up capture in the container whose network namespace the calling thread has joined.
  convenience init(ofContainerAt address: IPAddress, _ rules: NamespaceRules, for node: AdminClient) throws {
    try self.init(rules, isV6: address.isV6, for: node)
    for routes in Routes.allCases { try routes.add() }
  }

  private init(_ rules: NamespaceRules, isV6: Bool, for node: AdminClient) throws {
    let sockets = try Self.listen(takesInbound: rules.capturesInbound)
    self.rules = rules
    nftables = try Nftables()
    _ = fcntl(nftables.socket, F_SETFD, FD_CLOEXEC)
    try nftables.load(rules.ruleset)
    name = String(cString: cl_private_network_name())
    let maker = SocketMaker(sockets: sockets, isV6: isV6, client: node)
    self.maker = maker
    thread = BackgroundThread { maker.run() }
  }

  func leadDatagrams(to targets: [IPAddress: IPAddress]) throws {
    guard rules.datagramTargets != targets else { return }
    rules.datagramTargets = targets
    try nftables.load(rules.ruleset, after: rules.lastingTable)
  }

  /// Keeps the route for virtual addresses if the persistent nftables table still needs it.
  func removeRoutes() {
    for routes in Routes.allCases where routes != .virtualAddresses || rules.datagramTargets.isEmpty { try? routes.remove() }
  }

  /// Resets the connections that wait to be accepted, and refuses further ones. Their clients would hang once the engine has taken
  /// the container's network down.
  func stopListening() {
    for socket in maker.sockets { shutdown(socket, Int32(SHUT_RD)) }
  }

  /// Call before each registration, during which the node connects to fetch the sockets.
  func expectNode() { maker.expectNode() }

  private static func enter(_ hostAddress: IPAddress) throws {
    var entered = cl_private_network_status()
    let isStillInHostNetwork: Bool = entered == 1
    if isStillInHostNetwork { entered = cl_restart_in_private_network() }
    guard entered == 0 else { throw failure("cannot make a network for the application", code: -entered) }
    let local = SocketAddress.ip(hostAddress, port: 0).withSockaddr { address, _ in cl_make_all_local(address) } ?? -EINVAL
    guard local == 0 else { throw failure("cannot set up the application's network", code: -local) }
  }

  private static func failure(_ step: String, code: Int32) -> CommandFailure {
    let remedy = UserNamespaces.remedy(for: code, user: HostUser.current).map { "\n\($0)" } ?? ""
    return CommandFailure("\(step): \(errorText(code))\(remedy)")
  }

  /// Opens the sockets that receive captured traffic, for IPv4 and, if available, IPv6.
  private static func listen(takesInbound: Bool) throws -> [Int32] {
    var sockets: [Int32] = []
    for (index, address) in [IPAddress.v4(0x7F00_0001), .v6(high: 0, low: 1)].enumerated() {
      do throws(SystemError) {
        for port in [PrivateNetwork.Port.calls[index], PrivateNetwork.Port.longNames[index]] {
          let listener = try Listener(on: .ip(address, port: port))
          sockets.append(fcntl(listener.descriptor, F_DUPFD_CLOEXEC, 3))
        }
        let names = try DatagramSocket(boundTo: .ip(address, port: PrivateNetwork.Port.names[index]))
        sockets.append(fcntl(names.descriptor, F_DUPFD_CLOEXEC, 3))
        guard takesInbound else { continue }
        let inbound = try Listener(on: .ip(address, port: PrivateNetwork.Port.inbound[index]))
        try inbound.makeTransparent()
        sockets.append(fcntl(inbound.descriptor, F_DUPFD_CLOEXEC, 3))
      } catch {
        let hint = error.code == EADDRINUSE ? "; is it attached already?" : ""
        if !address.isV6 { throw CommandFailure("the application's network: \(error)\(hint)") }
      }
    }
    return sockets
  }
}

/// Serves the node's one-byte requests: for a number of new sockets, another socket kind, or the listening sockets.
private final class SocketMaker: @unchecked Sendable {
  /// The listening Unix socket to which the node connects.
  private let door = cl_private_network_door()
  let sockets: [Int32]
  private let isV6: Bool
  private let client: AdminClient
  private var nodes: [Int32] = []
  /// The socket kind that each connection has requested, if it is not the application's stream sockets.
  private var kinds: [Int32: InsideSocketKind] = [:]
  /// The PID allowed to connect once, for when a user namespace makes the peer's user indistinguishable.
  private let expected = Mutex<pid_t?>(nil)
  private static let unmappedUser: uid_t = 65_534

  init(sockets: [Int32], isV6: Bool, client: AdminClient) {
    self.sockets = sockets
    self.isV6 = isV6
    self.client = client
  }

  func run() {
    while true {
      var polled = ([door] + nodes).map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
      guard poll(&polled, nfds_t(polled.count), -1) > 0 else { continue }
      for entry in polled.dropFirst() where entry.revents != 0 {
        let isStillOpen: Bool = answer(entry.fd)
        if isStillOpen { continue }
        close(entry.fd)
        nodes.removeAll { $0 == entry.fd }
        kinds[entry.fd] = nil
      }
      guard polled[0].revents != 0 else { continue }
      var address = sockaddr_storage()
      var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
      let node = cl_accept(door, &address, &length)
      if node >= 0 { admit(Socket(adopting: node)) }
    }
  }

  /// Checks the peer, since whoever gets these sockets receives the application's calls and can impersonate it.
  private func admit(_ node: consuming Socket) {
    guard let peer = try? node.peerCredentials(), isNode(peer) else { return }
    nodes.append(node.release())
  }

  private func isNode(_ peer: PeerCredentials) -> Bool {
    if seesNodesUser { return peer.user == client.owner || peer.user == 0 }
    return expected.withLock { process in
      guard process == peer.process else { return false }
      process = nil
      return true
    }
  }

  /// Whether the node's user id is visible here. Except for root, a user namespace maps all other users to one id. Not cached: at
  /// boot the node's socket, which reveals its user, appears after this process starts.
  private var seesNodesUser: Bool {
    guard let owner = client.owner, owner != Self.unmappedUser else { return false }
    return geteuid() == 0 || geteuid() == owner
  }

  func expectNode() {
    guard !seesNodesUser else { return }
    expected.withLock { $0 = nil }
    let node = try? client.call(AdminAPI.process, timeout: .seconds(3))
    expected.withLock { $0 = node?.process }
  }

  /// Serves one request byte: an `InsideSocketKind` selects the kind of later sockets, 0 asks for the listening sockets, and
  /// any other number asks for that many new sockets. Returns false if the connection has failed or ended.
  private func answer(_ node: Int32) -> Bool {
    var count: UInt8 = 0
    guard withUnsafeMutableBytes(of: &count, { Socket.read(node, into: $0) }) == .bytes(1) else { return false }
    if let kind = InsideSocketKind(rawValue: count) {
      kinds[node] = kind
      return true
    }
    if count == 0 {
      // Keep no copy of this socket, or SYNs would stay queued for a node that has died.
      let netlink = [cl_queue_socket()].filter { $0 >= 0 }
      defer { for socket in netlink { close(socket) } }
      let listeners = ListenerTable()
      return withExtendedLifetime(listeners) { send(sockets + netlink + [listeners.descriptor].filter { $0 >= 0 }, to: node) }
    }
    let made = (0..<min(Int(count), Int(CL_DESCRIPTORS_MAX))).compactMap { _ in
      make(kinds[node] ?? (isV6 ? .streamV6 : .streamV4))
    }
    defer { for socket in made { close(socket) } }
    return send(made, to: node)
  }

  private func make(_ kind: InsideSocketKind) -> Int32? {
    let family = kind == .streamV6 || kind == .datagramV6 ? AF_INET6 : AF_INET
    let isStream = kind == .streamV4 || kind == .streamV6
    let socket =
      if kind == .netfilter {
        cl_queue_socket()
      } else if isStream {
        cl_socket_stream(family)
      } else {
        cl_socket_datagram(family)
      }
    guard socket >= 0 else { return nil }
    if kind == .netfilter { return socket }
    // A transparent socket lets the node connect with the original client's source address.
    if isStream { _ = cl_set_transparent(socket, family) }
    if cl_set_mark(socket, PrivateNetwork.mark) == 0 { return socket }
    close(socket)
    return nil
  }

  private func send(_ descriptors: [Int32], to node: Int32) -> Bool {
    var byte: UInt8 = 0
    return cl_send_descriptors(node, &byte, 1, descriptors, Int32(descriptors.count)) == 1
  }
}
