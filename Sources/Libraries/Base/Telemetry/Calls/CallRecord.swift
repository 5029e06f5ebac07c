import Primitives

/// One worker's record of who called what. It counts every call by method, host and path, with ids in paths replaced by
/// wildcards.
///
/// A call that equals a recent one costs a hash and one cache lookup. Any other call walks a trie of path segments. If a trie
/// node gets more than `TelemetryLimits.callSiblingsMax` children, those segments are probably values rather than fixed names,
/// so they are collapsed into a wildcard too.
public struct CallRecord: Sendable {
  /// Identifies a caller together with the destination port on which its calls arrive.
  public struct Entrance: Hashable, Sendable {
    var flow: FlowID
    var port: UInt16
    var requestProtocol: RequestProtocol
    /// A listener of a gateway was called, by a client outside the mesh.
    var isGateway: Bool

    public init(_ flow: FlowID, port: UInt16, _ requestProtocol: RequestProtocol, isGateway: Bool = false) {
      self.flow = flow
      self.port = port
      self.requestProtocol = requestProtocol
      self.isGateway = isGateway
    }

    var packed: UInt64 {
      UInt64(flow.index) << 32 | UInt64(port) << 16 | UInt64(requestProtocol.rawValue) << 1 | (isGateway ? 1 : 0)
    }
  }

  /// Counters are stored separately from names, because they change with every call and are cheap to copy.
  struct Count: Sendable {
    var calls: UInt64 = 0
    var refused: UInt64 = 0
    var first: Instant
    var last: Instant
    /// A bit mask of the source addresses of the allowed calls. `PlainSources` assigns the bits.
    var sources: UInt32 = 0

    mutating func add(isRefused: Bool, at now: Instant) {
      calls &+= 1
      if isRefused { refused &+= 1 }
      last = now
    }
  }

  /// What distinguishes one recorded call. A call's index is the same in `names` and `counts`.
  struct Name: Sendable {
    /// The trie node for the path, or for its recorded prefix. −1 marks a free slot.
    var node: Int32
    /// Whether the path continues beyond the recorded prefix.
    var isLonger: Bool
    /// Empty for the overflow entry, which matches any method.
    var method: [UInt8]
    var host: [UInt8]

    func isLike(_ other: Name) -> Bool { isLonger == other.isLonger && method == other.method && host == other.host }
  }

  /// One path segment in the trie.
  struct Node: Sendable {
    /// The index of the parent node in the path trie, or −1 for the root node of an `Entrance`.
    var parent: Int32
    /// Whether the segment is a wildcard. Then `text` is only what follows the wildcard, such as a file extension.
    var isValue: Bool
    var text: [UInt8]
    var children: [Int32] = []
    /// The calls whose recorded path ends here, as indices into `names`.
    var calls: [Int32] = []
    /// Whether all child segments are collapsed into a wildcard, except a trailing slash.
    var isFolded = false

    /// Whether this is an empty segment, as after a trailing slash.
    var isEmpty: Bool { !isValue && text.isEmpty }
  }

  /// An entry of the cache of recent calls. The top nine bits of a call's hash select one of its 512 places.
  private struct Recent: Sendable {
    var hash: UInt64 = 0
    /// The call's index, or −1 if it is not in the record.
    var call: Int32 = -1
    var source = PlainSources.Place()
  }

  private let seed: UInt64
  private var recent = [Recent](repeating: Recent(), count: 512)
  private var roots: [UInt64: Int32] = [:]
  private(set) var entrances: [Int32: Entrance] = [:]
  private(set) var nodes: [Node] = []
  private var freeNodes: [Int32] = []
  private(set) var names: [Name] = []
  private(set) var counts: [Count] = []
  private var freeCalls: [Int32] = []
  private(set) var sources = PlainSources()
  /// The number of calls that were dropped because the record was full.
  public private(set) var missed: UInt64 = 0

  /// - Parameter seed: seeds the hash of calls, so that clients cannot predict which calls collide.
  public init(seed: UInt64) { self.seed = seed }

  /// Counts a call.
  ///
  /// - Parameters:
  ///   - source: the address of an unauthenticated caller, or zero for an authenticated one.
  ///   - isRefused: whether a policy denied the call.
  ///   - isNew: false for a connection that was counted before, and is still open.
  ///   - method: empty for an opaque connection, like `path` and `host`.
  public mutating func note(
    _ entrance: Entrance, from source: PlainSources.Address = .zero, isRefused: Bool, isNew: Bool = true, at now: Instant,
    method: Span<UInt8>,
    path: Span<UInt8>, host: Span<UInt8>
  ) {
    var hash = CallHash(seed ^ entrance.packed)
    hash.add(method)
    hash.add(path)
    hash.add(host)
    let isUnauthenticated = source.x | source.y != 0
    if isUnauthenticated {
      hash.mix(source.x)
      hash.mix(source.y)
    }
    let place = Int(hash.value >> 55)
    if recent[place].hash != hash.value {
      let call = find(entrance, at: now, method, path, host)
      recent[place] = Recent(hash: hash.value, call: call)
      if isUnauthenticated, call >= 0 { recent[place].source = sources.place(of: source, at: entrance.packed) }
    }
    let call = Int(recent[place].call)
    guard call >= 0 else {
      missed &+= 1
      return
    }
    if isNew { counts[call].add(isRefused: isRefused, at: now) } else { counts[call].last = now }
    guard isUnauthenticated, !isRefused else { return }
    counts[call].sources |= recent[place].source.bit
    sources.note(recent[place].source, at: now)
  }

  // MARK: New calls

  /// Returns the index of the call, which is added if it is new. Returns −1 if the record has no room for its `Entrance`.
  private mutating func find(
    _ entrance: Entrance, at now: Instant, _ method: Span<UInt8>, _ path: Span<UInt8>, _ host: Span<UInt8>
  ) -> Int32 {
    guard let root = root(of: entrance) else { return -1 }
    let shownMethod = method.count <= TelemetryLimits.callSegmentBytesMax ? method : method.extracting(0..<0)
    let shownHost = host.count <= TelemetryLimits.callHostBytesMax ? host : host.extracting(0..<0)
    if let (node, isLonger) = node(of: path, below: root, isFolding: entrance.requestProtocol != .grpc),
      let call = call(at: node, isLonger: isLonger, shownMethod, shownHost, now)
    {
      return call
    }
    // As a last resort, count the call in the root's catch-all entry.
    return call(at: root, isLonger: true, method.extracting(0..<0), host.extracting(0..<0), now, ignoringLimits: true) ?? -1
  }

  private mutating func root(of entrance: Entrance) -> Int32? {
    if let known = roots[entrance.packed] { return known }
    guard roots.count < TelemetryLimits.callEntrancesMax else { return nil }
    let root = add(Node(parent: -1, isValue: false, text: []))
    roots[entrance.packed] = root
    entrances[root] = entrance
    return root
  }

  /// Walks the path down the trie, adding the nodes that are missing. Returns the last node, and whether the path has more
  /// segments than are recorded. Returns nil if the trie is full.
  ///
  /// - Parameter isFolding: whether segments that look like ids become wildcards.
  private mutating func node(of path: Span<UInt8>, below root: Int32, isFolding: Bool) -> (Int32, isLonger: Bool)? {
    var node = root
    guard path.count > 0, path[0] == ASCII.slash else { return (node, false) }
    var start = 1
    var depth = 0
    while true {
      var end = start
      while end < path.count, path[end] != ASCII.slash { end += 1 }
      if depth == TelemetryLimits.callSegmentsMax || !PathSegment.isSingle(path.extracting(start..<end)) { return (node, true) }
      depth += 1
      let segment = PathSegment(path, start..<end)
      let isValue = segment.isValue && isFolding
      let next = child(of: node, isValue: isValue, path.extracting(isValue ? segment.kept : start..<end))
      guard let next else { return nil }
      node = next
      if end == path.count { return (node, false) }
      start = end + 1
    }
  }

  /// Finds or adds the child for one segment. A child too many collapses all of them into a wildcard. Nil if the trie is full.
  private mutating func child(of node: Int32, isValue: Bool, _ text: Span<UInt8>) -> Int32? {
    let parent = Int(node)
    let isEmpty = !isValue && text.isEmpty
    if nodes[parent].isFolded, !isEmpty { return wildcard(below: node) }
    for child in nodes[parent].children where nodes[Int(child)].isValue == isValue && Self.equal(text, nodes[Int(child)].text) {
      return child
    }
    guard isEmpty || nodes[parent].children.count < TelemetryLimits.callSiblingsMax else {
      fold(node)
      return wildcard(below: node)
    }
    guard nodes.count - freeNodes.count < TelemetryLimits.callsMax * 2 else { return nil }
    let child = add(Node(parent: node, isValue: isValue, text: Self.copy(text)))
    nodes[parent].children.append(child)
    return child
  }

  /// Finds or adds the call with this method and host at a path's node. Returns nil if a limit is reached.
  private mutating func call(
    at node: Int32, isLonger: Bool, _ method: Span<UInt8>, _ host: Span<UInt8>, _ now: Instant, ignoringLimits: Bool = false
  ) -> Int32? {
    for call in nodes[Int(node)].calls where names[Int(call)].isLonger == isLonger {
      if Self.equal(method, names[Int(call)].method), Self.equal(host, names[Int(call)].host) { return call }
    }
    let hasRoom = names.count - freeCalls.count < TelemetryLimits.callsMax
    guard ignoringLimits || (hasRoom && nodes[Int(node)].calls.count < TelemetryLimits.callsOfPathMax) else { return nil }
    let name = Name(node: node, isLonger: isLonger, method: Self.copy(method), host: Self.copy(host))
    let count = Count(first: now, last: now)
    let call: Int32
    if let free = freeCalls.popLast() {
      call = free
      names[Int(free)] = name
      counts[Int(free)] = count
    } else {
      call = Int32(names.count)
      names.append(name)
      counts.append(count)
    }
    nodes[Int(node)].calls.append(call)
    return call
  }

  private mutating func add(_ node: Node) -> Int32 {
    if let free = freeNodes.popLast() {
      nodes[Int(free)] = node
      return free
    }
    nodes.append(node)
    return Int32(nodes.count - 1)
  }

  // MARK: Folding

  /// The wildcard child of a folded node, which is its only child apart from an empty segment.
  private func wildcard(below node: Int32) -> Int32? { nodes[Int(node)].children.first { !nodes[Int($0)].isEmpty } }

  /// Collapses all non-empty children of a node: the first becomes the wildcard, and the others are merged into it.
  private mutating func fold(_ node: Int32) {
    let children = nodes[Int(node)].children
    let words = children.filter { !nodes[Int($0)].isEmpty }
    nodes[Int(node)].isFolded = true
    guard let first = words.first else { return }
    nodes[Int(first)].isValue = true
    nodes[Int(first)].text = []
    nodes[Int(node)].children = [first] + children.filter { nodes[Int($0)].isEmpty }
    for child in words.dropFirst() { merge(child, into: first) }
    // Merging frees calls, whose indices the cache may still hold.
    recent = [Recent](repeating: Recent(), count: recent.count)
  }

  /// Frees `node`, and moves its calls and its subtree to `target`.
  private mutating func merge(_ node: Int32, into target: Int32) {
    let calls = nodes[Int(node)].calls
    let children = nodes[Int(node)].children
    let isFolded = nodes[Int(node)].isFolded
    nodes[Int(node)] = Node(parent: -1, isValue: false, text: [])
    freeNodes.append(node)
    for call in calls { move(call, to: target) }
    if isFolded, !nodes[Int(target)].isFolded { fold(target) }
    for child in children {
      let moved = nodes[Int(child)]
      let equalSibling = nodes[Int(target)].children.first { sibling in
        nodes[Int(sibling)].isValue == moved.isValue && nodes[Int(sibling)].text == moved.text
      }
      let joinsWildcard = nodes[Int(target)].isFolded && !moved.isEmpty
      if let counterpart = joinsWildcard ? wildcard(below: target) : equalSibling {
        merge(child, into: counterpart)
      } else {
        nodes[Int(child)].parent = target
        nodes[Int(target)].children.append(child)
        let isFull = nodes[Int(target)].children.count > TelemetryLimits.callSiblingsMax
        if isFull || nodes[Int(target)].isFolded { fold(target) }
      }
    }
  }

  /// Moves a call to another node. If that node has an equal call, adds the counts to it and frees this one.
  private mutating func move(_ call: Int32, to node: Int32) {
    let name = names[Int(call)]
    let same = nodes[Int(node)].calls.first { names[Int($0)].isLike(name) }
    guard let same else {
      names[Int(call)].node = node
      nodes[Int(node)].calls.append(call)
      return
    }
    let moved = counts[Int(call)]
    counts[Int(same)].calls &+= moved.calls
    counts[Int(same)].refused &+= moved.refused
    counts[Int(same)].sources |= moved.sources
    counts[Int(same)].first = min(counts[Int(same)].first, moved.first)
    counts[Int(same)].last = max(counts[Int(same)].last, moved.last)
    names[Int(call)] = Name(node: -1, isLonger: false, method: [], host: [])
    freeCalls.append(call)
  }

  // MARK: Bytes

  private static func equal(_ bytes: Span<UInt8>, _ text: [UInt8]) -> Bool {
    guard bytes.count == text.count else { return false }
    for index in bytes.indices where bytes[index] != text[index] { return false }
    return true
  }

  private static func copy(_ bytes: Span<UInt8>) -> [UInt8] {
    var copy: [UInt8] = []
    copy.reserveCapacity(bytes.count)
    for index in bytes.indices { copy.append(bytes[index]) }
    return copy
  }
}
