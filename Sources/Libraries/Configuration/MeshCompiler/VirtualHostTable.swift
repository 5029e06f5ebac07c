import Primitives
import SnapshotModel

/// Collects virtual hosts of one port and indexes them by domain.
struct VirtualHostTable {
  private var virtualHosts: [VirtualHost] = []
  private var exact = NameIndex()
  private var wildcards: [String: Int] = [:]
  /// The names of the virtual hosts that are involved in a domain conflict.
  private(set) var rivals: Set<String> = []

  /// Adds a virtual host without the domains that earlier ones claimed. Returns its index, or nil if no domain is left.
  @discardableResult mutating func add(name: String, domains: [String], content: Lazy<HostRoutes>) -> Int? {
    let index = virtualHosts.count
    var free: [String] = []
    for domain in domains {
      let bytes = Array(domain.utf8)
      let isWildcard = bytes.first == ASCII.asterisk
      if let owner = isWildcard ? wildcards[domain] : exact[bytes] {
        if owner != index { rivals.formUnion([name, virtualHosts[owner].name]) }
        continue
      }
      if isWildcard { wildcards[domain] = index } else { exact.set(bytes, to: index) }
      free.append(domain)
    }
    guard !free.isEmpty else { return nil }
    virtualHosts.append(VirtualHost(name: name, domains: free, content: content))
    return index
  }

  func portTable(_ port: UInt16) -> RouteTable.PortTable {
    RouteTable.PortTable(
      port: port, virtualHosts: virtualHosts, exact: exact,
      wildcards: wildcards.map { (Array($0.key.utf8.dropFirst()), $0.value) })
  }
}

/// Incremental updates, whose cost is proportional to the domains of one virtual host.
extension RouteTable.PortTable {
  /// Returns the index of the virtual host that has exactly this domain or wildcard.
  func owner(of domain: String) -> Int? {
    guard domain.hasPrefix("*") else { return exact[Array(domain.utf8)] }
    return wildcards.first { $0.suffix.elementsEqual(domain.utf8.dropFirst()) }?.virtualHost
  }

  /// Adds a virtual host whose domains no other one has.
  mutating func append(name: String, domains: [String], content: Lazy<HostRoutes>) {
    var own: [String] = []
    for domain in domains where owner(of: domain) == nil {
      assign(domain, to: virtualHosts.count)
      own.append(domain)
    }
    virtualHosts.append(VirtualHost(name: name, domains: own, content: content))
  }

  /// Removes a virtual host; the last one takes its index.
  mutating func remove(at index: Int) {
    for domain in virtualHosts[index].domains { assign(domain, to: nil) }
    virtualHosts.swapRemove(at: index)
    if index < virtualHosts.count { for domain in virtualHosts[index].domains { assign(domain, to: index) } }
  }

  mutating func replaceRoutes(at index: Int, with content: Lazy<HostRoutes>) {
    var virtualHost = virtualHosts[index]
    virtualHost.content = content
    virtualHosts.replace(at: index, with: virtualHost)
  }

  private mutating func assign(_ domain: String, to index: Int?) {
    if domain.hasPrefix("*") {
      let suffix = Array(domain.utf8.dropFirst())
      use(wildcards: wildcards.filter { $0.suffix != suffix } + (index.map { [(suffix, $0)] } ?? []))
    } else if let index {
      exact.set(Array(domain.utf8), to: index)
    } else {
      exact.remove(Array(domain.utf8))
    }
  }
}
