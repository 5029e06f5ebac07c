import SnapshotModel

/// The services of one port and the table made of them.
struct CachedTCPTable {
  /// The services, in the same order as in the compiled table.
  private var services: [CachedTCPService]
  /// Indices by host.
  private var places: [String: Int] = [:]
  /// Hosts whose order matters, because they compete for a name or cover many addresses.
  private var rivals: Set<String> = []
  /// False once a service has been added or removed incrementally.
  private var isInOrder = true
  var table: TCPRouteTable.PortTable

  /// - Parameter services: in order of precedence. If several services have the same name, the first gets it.
  init(port: UInt16, services: [CachedTCPService]) {
    self.services = services
    var names = NameIndex()
    places.reserveCapacity(services.count)
    for (index, cached) in services.enumerated() {
      let host = cached.service.host
      if places.updateValue(index, forKey: host) != nil || cached.service.hasManyAddresses { rivals.insert(host) }
      for name in cached.names.map({ Array($0.utf8) }) {
        guard let owner = names[name] else {
          names.set(name, to: index)
          continue
        }
        if owner != index { rivals.formUnion([host, services[owner].service.host]) }
      }
    }
    table = TCPRouteTable.PortTable(port: port, services: services.map(\.service), hosts: names, serverNames: [])
  }

  var isEmpty: Bool { services.isEmpty && table.serverNames.isEmpty }

  func isMade(of others: [CachedTCPService]) -> Bool { isInOrder && services.elementsEqual(others, by: ===) }

  /// Adds, replaces or removes a service. Returns false without changes if host ordering requires a full rebuild.
  mutating func put(_ new: CachedTCPService?, as revised: RevisedHost) -> Bool {
    let place = places[revised.host]
    // A service that is still found by the same names is replaced where it is.
    if let new, let place, !revised.isRenamed, new.service.recognition == services[place].service.recognition {
      if services[place] !== new {
        services[place] = new
        table.replaceService(at: place, with: new.service)
      }
      return true
    }
    let names = new?.names.map { Array($0.utf8) } ?? []
    let dependsOnOrder: Bool = rivals.contains(revised.host) || new?.service.hasManyAddresses == true
    if dependsOnOrder { return false }
    let wantsNameOfOther: Bool = names.contains { name in
      guard let owner = table.hosts[name] else { return false }
      return owner != place
    }
    if wantsNameOfOther { return false }
    if let place { remove(at: place) }
    guard let new else { return true }
    isInOrder = false
    for name in names { table.hosts.set(name, to: services.count) }
    places[revised.host] = services.count
    services.append(new)
    table.append(new.service)
    return true
  }

  /// Removes a service. The last one takes its index.
  private mutating func remove(at place: Int) {
    isInOrder = false
    let last = services.count - 1
    for name in services[place].names { table.hosts.remove(Array(name.utf8)) }
    for name in services[last].names.map({ Array($0.utf8) }) where table.hosts[name] == last {
      table.hosts.set(name, to: place)
    }
    table.removeService(at: place)
    services.swapAt(place, last)
    places[services[place].service.host] = place
    let removed = services.removeLast()
    places[removed.service.host] = nil
  }
}

extension TCPService {
  fileprivate var hasManyAddresses: Bool { !blocks.isEmpty || recognition == .port }
}
