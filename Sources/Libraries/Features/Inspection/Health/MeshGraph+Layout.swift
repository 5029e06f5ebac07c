import Primitives

extension MeshGraph {
  /// The services and edges of the graph, without numbers. The layout depends only on names, and is kept as long as they stay.
  struct Layout: Sendable {
    /// Where the numbers of one call are added.
    struct Slot {
      var line: Int
      /// An index into the versions of all services.
      var version: Int?
    }

    /// Indexed like `slots`: by node, then by the call's position in that node's name table.
    let names: [[ServiceCall?]]
    private(set) var slots: [[Slot?]] = []
    private(set) var services: [Service]
    private(set) var lines: [Line] = []
    let places: [CallParty: Int]
    /// The index of each service's first version, followed by the total number of versions.
    private(set) var versionStarts = [0]
    private(set) var shape: UInt32 = 0

    init(_ known: [Service], _ names: [[ServiceCall?]]) {
      self.names = names
      var parties = Set(known.map(\.party))
      var all = known
      for case let call? in names.joined() {
        for party in [call.caller, call.called] where party.kind != .nowhere && parties.insert(party).inserted {
          all.append(Service(party))
        }
      }
      // Services are large values, so sort their indices instead.
      services = all.indices.sorted { all[$0].party < all[$1].party }.map { all[$0] }
      places = Dictionary(services.enumerated().map { ($1.party, $0) }) { first, _ in first }
      for service in services { versionStarts.append(versionStarts[versionStarts.count - 1] + service.versions.count) }
      connect()
      shape = hashedShape
    }

    /// The indices in `services` of the caller (`x`) and of the called service (`y`).
    private func ends(of call: ServiceCall?) -> SIMD2<Int>? {
      guard let call, call.called.kind != .nowhere, let from = places[call.caller], let to = places[call.called] else {
        return nil
      }
      return SIMD2(from, to)
    }

    /// Makes one line for each pair of services with calls, and gives every reported call its slot.
    private mutating func connect() {
      let ends = names.map { $0.map(self.ends) }
      var lineByPair: [SIMD2<Int>: Int] = [:]
      for pair in Set(ends.joined().compactMap(\.self)).sorted(by: { ($0.x, $0.y) < ($1.x, $1.y) }) {
        lineByPair[pair] = lines.count
        services[pair.x].calls.append(lines.count)
        services[pair.y].callers.append(lines.count)
        lines.append(Line(from: pair.x, to: pair.y))
      }
      for (calls, ends) in zip(names, ends) {
        let found = zip(calls, ends).map { call, pair -> Slot? in
          guard let call, let pair, let line = lineByPair[pair] else { return nil }
          let mayLeaveUnprotected = call.called.kind == .outside && call.protection == .unknown
          if call.protection == .none || mayLeaveUnprotected { lines[line].isOpen = true }
          if call.isTLS != true { lines[line].isTLS = false }
          let version = services[pair.y].versions.firstIndex { $0.name == call.version }
          return Slot(line: line, version: version.map { versionStarts[pair.y] + $0 })
        }
        slots.append(found)
      }
    }

    private var hashedShape: UInt32 {
      var hasher = Hasher()
      for service in services {
        hasher.combine(service.party)
        hasher.combine(service.party.kind)
        for version in service.versions { hasher.combine(version.name) }
      }
      for line in lines { hasher.combine(SIMD2(line.from, line.to)) }
      return UInt32(truncatingIfNeeded: hasher.finalize())
    }
  }
}
