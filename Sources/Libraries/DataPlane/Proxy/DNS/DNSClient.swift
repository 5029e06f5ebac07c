import Networking
import Primitives

/// The source of the list of name servers.
enum DNSServers: Sendable {
  /// `address:port,…`
  case listed(String)
  /// A file in resolv.conf(5) format, and the port of all its servers.
  case file(String, port: UInt16 = 53)

  static let ofThisHost = DNSServers.file("/etc/resolv.conf")
}

/// Queries the host's current name servers. Use the client only on its own event loop.
///
/// c-ares reads resolv.conf only when a channel is created, but the file may change later, for example if the node starts
/// before its host has a network. So the client replaces its channel when the file has changed.
final class DNSClient {
  private let loop: EventLoop
  private let servers: DNSServers
  /// With a resolv.conf file, the first lookup creates the channel: it takes 74 kB, and many nodes resolve nothing.
  private var channel: DNSChannel?
  /// Replaced channels that still have lookups in flight.
  private var former: [DNSChannel] = []
  private var stamp: FileStamp?
  private var lookAgainAt = Instant.zero

  /// The minimum interval between checks of the file, however many lookups there are.
  private static let pause: Duration = .seconds(1)

  init(loop: EventLoop, _ servers: DNSServers) throws(SystemError) {
    self.loop = loop
    self.servers = servers
    if case .file(let path, _) = servers {
      stamp = FileStamp(path: path)
    } else {
      channel = try DNSChannel(loop: loop, servers)
    }
  }

  /// Looks a name up; `answer` is called once, perhaps before this returns.
  func ask(_ name: String, _ answer: @escaping (DNSAnswer) -> Void) {
    followFile()
    channel = channel ?? (try? DNSChannel(loop: loop, servers))
    guard let channel else { return answer(DNSAnswer()) }
    channel.ask(name, answer)
  }

  private func followFile() {
    guard let known = stamp, loop.now >= lookAgainAt else { return }
    lookAgainAt = loop.now + Self.pause
    former.removeAll(where: \.isIdle)
    let present = FileStamp(path: known.path)
    // An unusable file is tried again only after it has changed.
    guard present != known else { return }
    stamp = present
    guard let next = try? DNSChannel(loop: loop, servers) else { return }
    if let channel { former.append(channel) }
    channel = next
  }
}
