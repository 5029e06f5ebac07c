import CLinux
import Cluster
import Glibc
import Membership
import Networking
import Primitives

extension ClusterFile {
  /// Finds this host's node by its data directory. Addresses decide only among several candidates, or at the first start.
  ///
  /// Loopback addresses are every host's. Where nothing tells, it is the first of the file.
  public func node(onHostWith addresses: Set<String>, hasData: (Node) -> Bool, isUnused: (Node) -> Bool = { _ in false })
    -> Node
  {
    // A joined node's file lists peers as of the join, and this host may have taken one of their addresses since.
    if hasJoined, hasData(nodes[0]) { return nodes[0] }
    // Narrow the nodes down by their data, and then by their addresses. A test that no node passes is skipped.
    let withUsedData = nodes.filter { hasData($0) && !isUnused($0) }
    let possible = withUsedData.isEmpty ? nodes : withUsedData
    let withLocalAddress = possible.filter { $0.hosts.all.contains(where: addresses.contains) || $0.address.hasPrefix("127.") }
    let candidates = withLocalAddress.isEmpty ? possible : withLocalAddress
    return candidates.first(where: hasData) ?? candidates[0]
  }

  /// The interface addresses in the calling thread's network namespace.
  public static var interfaceAddresses: [String] { addressesOfThisHost().sorted() }

  /// The node that runs on this host.
  public var nodeOfThisHost: Node {
    node(onHostWith: Self.addressesOfThisHost(), hasData: hasData, isUnused: { UnusedMark(in: dataDirectory(of: $0)).exists })
  }

  /// In a folder shared by several hosts, the node to start here for the first time if the stored one runs elsewhere.
  public var nodeBesideOtherHost: Node? {
    let stored = nodeOfThisHost
    let addressed = node(onHostWith: Self.addressesOfThisHost()) { _ in false }
    guard !hasJoined, stored.name != addressed.name,
      addressed.socketAddresses(port: ports.link).allSatisfy({ (try? Listener.checkAvailable($0)) != nil })
    else { return nil }
    let storedNodeRuns = (try? DirectoryLock(directory: dataDirectory(of: stored))) == nil
    return storedNodeRuns ? addressed : nil
  }

  /// The content of `node.json`, which identifies the node that owns a data directory.
  public func ownerMark(of node: Node) -> [UInt8] { Array("{\"cluster\": \"\(cluster)\", \"node\": \"\(node.name)\"}\n".utf8) }

  /// Whether the node has data here. All nodes may share one path, and the user may be unable to read it.
  private func hasData(_ node: Node) -> Bool {
    let directory = dataDirectory(of: node)
    return (try? readFile("\(directory)/node.json", bytesMax: 1_024)).map { $0 == ownerMark(of: node) } ?? fileExists(directory)
  }

  /// The command that starts a node on this host.
  public func startCommand(of node: String) -> String {
    path == InstalledNode.clusterFile ? "sudo systemctl start mesh-node" : "mesh-node start --node \(node)"
  }

  /// The directory locked while `mesh-node demo` runs these nodes, which then share ports and dashboard sessions with it.
  public var demoDirectory: String { resolved(".mesh/demo") }

  public var isRunByDemo: Bool {
    nodes[0].address.hasPrefix("127.") && fileExists(demoDirectory) && (try? DirectoryLock(directory: demoDirectory)) == nil
  }

  /// A message if nothing ties `nodeOfThisHost` to this host; otherwise nil.
  public var hostMismatch: String? {
    let node = nodeOfThisHost
    let own = Self.addressesOfThisHost()
    // Try several paths: a container may see only the socket, and a user may lack access to the data directory.
    let paths: [String] = [dataDirectory(of: node), registrationSocketPath(of: node)]
    let hasFiles = paths.contains(where: { (path: String) in access(path, F_OK) == 0 || errno == EACCES })
    guard !hasJoined, !hasFiles, own.isDisjoint(with: node.hosts.all),
      !node.ipAddresses.contains(where: { $0.isLoopback || (try? Listener.checkAvailable(.ip($0, port: 0))) != nil })
    else { return nil }
    let shown = own.filter { IPAddress($0)?.isLoopback == false && !$0.hasPrefix("fe80:") }.sorted().joined(separator: ", ")
    return "no node of \(path) has an address of this host (\(shown.isEmpty ? "it has only loopback" : shown)). "
      + "Correct the file, or give --node."
  }

  /// IP addresses of this host's interfaces.
  public static func addressesOfThisHost() -> Set<String> { Set(addressesByInterface().map(\.address)) }

  public static func addressesByInterface() -> [(interface: String, address: String)] {
    hostInterfaces().map { ($0.interface, $0.address) }
  }

  /// `withPrefix` is the address with the length of its prefix, as in 192.0.2.7/24.
  static func hostInterfaces() -> [(interface: String, address: String, withPrefix: String)] {
    var first: UnsafeMutablePointer<ifaddrs>?
    guard getifaddrs(&first) == 0 else { return [] }
    defer { freeifaddrs(first) }
    var addresses: [(interface: String, address: String, withPrefix: String)] = []
    for entry in sequence(first: first, next: { $0?.pointee.ifa_next }) {
      guard let address = entry?.pointee.ifa_addr, let name = entry?.pointee.ifa_name, let mask = entry?.pointee.ifa_netmask,
        let text = AddressForm.text(of: bytes(of: address))
      else { continue }
      let bits = bytes(of: mask).reduce(0) { $0 + $1.nonzeroBitCount }
      addresses.append((String(cString: name), text, "\(text)/\(bits)"))
    }
    return addresses
  }

  private static func bytes(of address: UnsafeMutablePointer<sockaddr>) -> [UInt8] {
    let raw = UnsafeRawPointer(address)
    return switch Int32(address.pointee.sa_family) {
    case AF_INET: withUnsafeBytes(of: raw.loadUnaligned(as: sockaddr_in.self).sin_addr) { Array($0) }
    case AF_INET6: withUnsafeBytes(of: raw.loadUnaligned(as: sockaddr_in6.self).sin6_addr) { Array($0) }
    default: []
    }
  }
}
