import Primitives
import Traffic

/// All that nodes have seen of one request id, as a tree of calls: the client's first, below each the calls that its application made.
public struct RequestTree: Hashable, Sendable, Codable {
  /// One call from a workload, or a client, to a service.
  public struct Hop: Hashable, Sendable, Codable {
    /// The client-side record; nil if the caller's node did not keep one.
    public var caller: SeenRequest?
    /// The server-side records, one per attempt that arrived. A call within one node has one record for both sides.
    public var workload: [SeenRequest] = []
    /// The number of ancestors in the call tree.
    public var depth = 0
    /// The start time, in microseconds after the first call.
    public var start: UInt64 = 0
  }

  /// Each call precedes its child calls.
  public private(set) var hops: [Hop] = []

  public init(_ seen: [SeenRequest]) {
    let sorted = Set(seen).sorted { ($0.request.began, $0.node) < ($1.request.began, $1.node) }
      .prefix(InspectionLimits.requestTreeMax)
    var hops = sorted.filter { $0.request.side != .workload }.map { Hop(caller: $0) }
    for sight in sorted where sight.request.side == .workload {
      let fitting = hops.indices.filter { hops[$0].isSeen(by: sight) }
      // Host clocks differ, so match the call with the fewest server-side records, and then the nearest in time.
      let nearest = fitting.min { a, b in
        (hops[a].workload.count, hops[a].distance(to: sight)) < (hops[b].workload.count, hops[b].distance(to: sight))
      }
      if let nearest { hops[nearest].workload.append(sight) } else { hops.append(Hop(workload: [sight])) }
    }
    arrange(hops)
  }

  /// Finds each call's parent, and fills `hops` depth first. Of several possible parents, the one that arrived last wins.
  private mutating func arrange(_ all: [Hop]) {
    var parents = [Int?](repeating: nil, count: all.count)
    for index in all.indices {
      var best: (parent: Int, origin: UInt64)?
      for parent in all.indices where parent != index && !Self.leads(from: parent, to: index, parents) {
        guard let origin = all[parent].origin(of: all[index]), origin >= (best?.origin ?? 0) else { continue }
        best = (parent, origin)
      }
      parents[index] = best?.parent
    }
    let first = all.indices.first { parents[$0] == nil }.map { all[$0].began } ?? 0
    func add(_ index: Int, depth: Int, start: UInt64) {
      var hop = all[index]
      hop.depth = depth
      hop.start = start
      hops.append(hop)
      let children = all.indices.filter { parents[$0] == index }.sorted { all[$0].began < all[$1].began }
      for child in children { add(child, depth: depth + 1, start: start + all[index].offset(of: all[child])) }
    }
    for root in all.indices where parents[root] == nil {
      add(root, depth: 0, start: all[root].began > first ? all[root].began - first : 0)
    }
  }

  /// Whether the chain of parents from `hop` passes through `other`.
  private static func leads(from hop: Int, to other: Int, _ parents: [Int?]) -> Bool {
    sequence(first: hop) { parents[$0] }.dropFirst().contains(other)
  }
}

extension RequestTree.Hop {
  /// The most informative record of the call: the caller's, if there is one.
  public var told: SeenRequest { caller ?? workload[0] }
  public var request: PastRequest { told.request }
  public var began: UInt64 { request.began }

  /// The workload that received the call, if any node recorded it.
  public var target: String { request.workload.isEmpty ? workload.last?.request.workload ?? "" : request.workload }
  /// The node of the workload that was called.
  public var targetNode: String {
    workload.last?.node ?? request.routing?.node ?? (request.side == .workload ? told.node : "")
  }

  /// Whether a server-side record from another node can belong to this call.
  fileprivate func isSeen(by sight: SeenRequest) -> Bool {
    guard let caller, caller.node != sight.node, caller.request.method == sight.request.method,
      caller.request.source == sight.request.source || sight.request.source.isEmpty
    else { return false }
    return caller.request.workload == sight.request.workload || caller.request.service == sight.request.service
      || caller.request.tries.contains { $0.workload == sight.request.workload }
  }

  /// The microseconds by which the record began before or after this call; 0 if it began during the call.
  fileprivate func distance(to sight: SeenRequest) -> UInt64 {
    let from = request.began
    let to = request.ended
    if sight.request.began < from { return from - sight.request.began }
    return sight.request.began > to ? sight.request.began - to : 0
  }

  /// The record of this call on the node that made `child`.
  private func sight(at child: Self) -> SeenRequest? {
    ([caller].compactMap(\.self) + workload).last { $0.node == child.told.node }
  }

  /// When this call reached the application that made `child`, by that host's clock. Nil if this call is not the parent of
  /// `child`, and 0 if it may be but no node saw both.
  fileprivate func origin(of child: Self) -> UInt64? {
    let source = child.request.source
    guard !source.isEmpty, source == target || workload.contains(where: { $0.request.workload == source }) else { return nil }
    guard let near = sight(at: child) else { return targetNode.isEmpty || targetNode == child.told.node ? 0 : nil }
    return near.request.began <= child.began && child.began <= near.request.ended ? near.request.began : nil
  }

  /// Microseconds from the start of this call to the start of a child call.
  fileprivate func offset(of child: Self) -> UInt64 {
    guard let near = sight(at: child) else { return 0 }
    let inside = child.began > near.request.began ? child.began - near.request.began : 0
    // Assumes that the way between two nodes takes equally long in both directions.
    let way = request.duration > near.request.duration ? (request.duration - near.request.duration) / 2 : 0
    return inside + way
  }
}

extension [SeenRequest] {
  /// Drops the server-side record of each call that also has a client-side record.
  public var oneForEachCall: [SeenRequest] {
    let called = Set(lazy.filter { $0.request.side != .workload }.map { [$0.request.id, $0.request.service] })
    return filter { $0.request.side != .workload || !called.contains([$0.request.id, $0.request.service]) }
  }
}
