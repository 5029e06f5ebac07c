import CLinux
import Capture
import FoundationEssentials
import Glibc
import Networking
import Primitives
import SnapshotModel

/// The socket at which a `ContainerFollower` talks with its workloads and with the runtime. Each message is a JSON object.
final class FollowerSocket {
  /// From the follower to the `attach --pid` of a container. After an upgrade, either may be of an earlier version than the other.
  struct Order: Codable, Equatable {
    var isOfProject: Bool
    /// Protects all ports if `otherPorts` is absent. An attachment that has outlived upgrades may know only this flag.
    var discoversPorts: Bool
    var notReady: String?
    var isStopping: Bool
    var otherPorts: OtherPorts?
    /// See `ContainerRequest`.
    var formerAddresses: [String]?
    var unpublishedPorts: [ClosedRange<UInt16>]?
    /// While true, the registration is kept after the container exits, because a replacement is expected.
    var awaitsSuccessor: Bool?
    /// Maps the virtual address of each service in the Compose project to its containers' addresses on this host.
    var neighbours: [String: [String]]?

    var guardedPorts: OtherPorts? { otherPorts ?? (discoversPorts ? .named : nil) }

    func datagramTargets(within subnets: [AddressBlock]) -> [IPAddress: IPAddress] {
      var targets: [IPAddress: IPAddress] = [:]
      for (virtual, addresses) in neighbours ?? [:] {
        guard let virtual = IPAddress(virtual) else { continue }
        targets[virtual] = addresses.compactMap { IPAddress($0) }.first { address in
          !address.isV6 && subnets.contains { $0.contains(address.bytes) }
        }
      }
      return targets
    }
  }

  /// A message from a container's `attach --pid` process to the follower.
  struct Report: Codable, Equatable {
    /// Whether the container is registered, so that its outbound calls work.
    var isRegistered: Bool = false
    /// The container gets no new requests, and has finished those in flight.
    var isWithdrawn: Bool = false
    var hasEnded: Bool?
    /// The container's own firewall stops captured calls.
    var isBlocked: Bool?
  }

  /// A message from the OCI runtime, which waits until the follower closes the connection.
  enum Step: Codable {
    /// - Parameter directory: has the engine's files about the container.
    case start(process: pid_t, directory: String)
    case startInPodman(EngineContainer)
    case signal(process: pid_t, number: Int32)
  }

  static let directory: String = "/run/mesh-containers"
  /// Tells `attach --pid` the path of its follower's socket.
  static let variable: String = "MESH_FOLLOWER_SOCKET"
  private static let type = Int32(SOCK_SEQPACKET.rawValue | SOCK_CLOEXEC.rawValue)

  let descriptor: Int32
  private(set) var hasEnded: Bool = false

  private init(_ descriptor: Int32) { self.descriptor = descriptor }

  deinit { close(descriptor) }

  convenience init(listeningAt path: String) throws {
    mkdir(Self.directory, 0o700)
    unlink(path)
    self.init(socket(AF_UNIX, Self.type | Int32(SOCK_NONBLOCK.rawValue), 0))
    guard SocketAddress.unix(path: path).withSockaddr({ bind(descriptor, $0, $1) }) == 0, listen(descriptor, SOMAXCONN) == 0
    else {
      throw CommandFailure("cannot listen at \(path): \(errorText(errno))")
    }
  }

  /// Nil where nobody listens.
  convenience init?(connectingTo path: String) {
    self.init(socket(AF_UNIX, Self.type | Int32(SOCK_NONBLOCK.rawValue), 0))
    guard SocketAddress.unix(path: path).withSockaddr({ connect(descriptor, $0, $1) }) == 0 else { return nil }
  }

  func accept() -> (connection: FollowerSocket, process: pid_t)? {
    let accepted = cl_accept(descriptor, nil, nil)
    guard accepted >= 0 else { return nil }
    let socket = Socket(adopting: accepted)
    let process = (try? socket.peerCredentials())?.process ?? 0
    return (FollowerSocket(socket.release()), process)
  }

  func send(_ message: some Encodable) {
    let bytes = Array((try? JSONEncoder().encode(message)) ?? Data())
    _ = Glibc.send(descriptor, bytes, bytes.count, Int32(MSG_DONTWAIT) | Int32(MSG_NOSIGNAL))
  }

  /// Returns the latest message that has arrived.
  func receive<Message: Decodable>(_ type: Message.Type, within timeout: Duration = .zero) -> Message? {
    var entry = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    guard poll(&entry, 1, Int32(timeout.inMilliseconds)) > 0 else { return nil }
    var latest: Message?
    while true {
      let size = recv(descriptor, nil, 0, Int32(MSG_DONTWAIT) | Int32(MSG_PEEK) | Int32(MSG_TRUNC))
      var buffer = [UInt8](repeating: 0, count: max(0, size))
      let count = size > 0 ? recv(descriptor, &buffer, size, Int32(MSG_DONTWAIT)) : size
      if count == 0 || (count < 0 && errno != EAGAIN) { hasEnded = true }
      guard count > 0 else { return latest }
      latest = try? JSONDecoder().decode(Message.self, from: Data(buffer[..<count]))
    }
  }
}
