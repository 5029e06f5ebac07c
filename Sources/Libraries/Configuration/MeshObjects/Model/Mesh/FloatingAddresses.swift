import Primitives

/// The ranges of floating IPs: a host's additional address in one of them routes to that host's workloads.
///
/// They stand in a ConfigMap of their own. Each line has a block
/// and the worker nodes that may hold its addresses, such as `10.0.0.96/28 w1 w2`. A `#` starts a comment.
public struct FloatingAddresses: Hashable, Sendable {
  public struct Range: Hashable, Sendable {
    public let block: AddressBlock
    /// The worker nodes that may hold its addresses. All control nodes may.
    public let workerNodes: [String]

    public init(_ block: AddressBlock, workerNodes: [String]) {
      self.block = block
      self.workerNodes = workerNodes
    }
  }

  public static let key = ObjectKey(kind: .configMap, namespace: "istio-system", name: "floating-addresses")
  public static let dataKey: String = "ranges"
  /// Ranges are limited because each node checks its addresses against all of them several times a second.
  private static let rangesMax: Int = 1_024

  public var ranges: [Range] = []

  public init(_ object: MeshObject?) {
    guard case .configMap(let map)? = object?.spec else { return }
    ranges = Self.lines(of: map).prefix(Self.rangesMax).compactMap(Self.range)
  }

  /// Why a block cannot be used for floating addresses; nil if it can.
  public static func obstacle(of block: AddressBlock) -> String? {
    let reserved = AddressBlock.virtual + ["127.0.0.0/8", "::1"].compactMap { AddressBlock($0) }
    if let other = reserved.first(where: { $0.contains(block.address) || block.contains($0.address) }) {
      return "\(block) overlaps \(other), which every host has"
    }
    let hasHostBits = (block.bits..<block.address.count * 8).contains { block.address[$0 / 8] & (0x80 >> ($0 % 8)) != 0 }
    return hasHostBits ? "\(block) would allow its whole network; for one address, leave out /\(block.bits)" : nil
  }

  /// The ranges in the text format that is stored under `dataKey`.
  public var text: String { ranges.map { (["\($0.block)"] + $0.workerNodes).joined(separator: " ") + "\n" }.joined() }

  /// Whether a node may hold this floating address.
  ///
  /// - Parameter workerNode: the node's name if it is a worker node; nil for a control node.
  public func allows(_ address: String, onWorkerNode workerNode: String?) -> Bool {
    guard let bytes = AddressBlock(address)?.address else { return false }
    return ranges.contains { range in
      guard range.block.contains(bytes) else { return false }
      guard let workerNode else { return true }
      return range.workerNodes.contains(workerNode)
    }
  }

  static func check(_ map: ConfigMap, meta: ObjectMeta, into report: inout Report) {
    guard meta.name == key.name, meta.namespace == key.namespace else { return }
    let path = FieldPath.root.field("data") / dataKey
    let lines = lines(of: map)
    if map.data[dataKey] == nil { report.errorUnlessStored(path, "it is missing", hint: "list the ranges there, one a line") }
    if lines.count > rangesMax {
      report.errorUnlessStored(path, "more than \(rangesMax) ranges", hint: "join them into blocks")
    }
    for words in lines where range(words) == nil {
      report.errorUnlessStored(
        path, AddressBlock(words[0]).flatMap(obstacle) ?? "'\(words.joined(separator: " ").prefix(80))' is no range",
        hint: "write an address or a block such as 10.0.0.96/28, and behind it the worker nodes that may hold it")
    }
  }

  private static func lines(of map: ConfigMap) -> [[String]] {
    (map.data[dataKey] ?? "").split(whereSeparator: \.isNewline)
      .map { $0.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace).map(String.init) }.filter { !$0.isEmpty }
  }

  private static func range(_ words: [String]) -> Range? {
    guard let block = AddressBlock(words[0]), obstacle(of: block) == nil,
      words.dropFirst().allSatisfy({ (try? NodeName($0)) != nil })
    else { return nil }
    return Range(block, workerNodes: Array(words.dropFirst()))
  }
}
