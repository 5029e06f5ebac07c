import Networking
import Primitives

/// Where name servers are known from.
enum DNSServers: Sendable {
  /// `address:port,…`
  case listed(String)
  /// A file as resolv.conf(5) says; its servers listen on one port.
  case file(String, port: UInt16 = 53)

  static let ofThisHost = DNSServers.file("/etc/resolv.conf")
}

/// Asks the name servers that the host has now. On its loop only.
///
/// c-ares reads resolv.conf when a channel is made. A node may start before its host has a network, and hosts change theirs: when the
/// file is another one, so is the channel.
final class DNSClient {
  private let loop: EventLoop
  private let servers: DNSServers
  /// For a file, made by the first lookup: it takes 74 kB, and many nodes look nothing up.
  private var channel: DNSChannel?
  /// Former channels whose lookups are still under way.
  private var former: [DNSChannel] = []
  private var stamp: FileStamp?
  private var lookAgainAt = Instant.zero

  /// The file is looked at no more often, however many names are asked for.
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
    // A file that cannot be used now is tried again once it is another one.
    guard present != known else { return }
    stamp = present
    guard let next = try? DNSChannel(loop: loop, servers) else { return }
    if let channel { former.append(channel) }
    channel = next
  }
}
