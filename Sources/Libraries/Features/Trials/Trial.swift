import Consensus
import Primitives

/// A validated configuration change that some nodes serve as a canary. The Raft log stores it separately.
public struct Trial: Hashable, Sendable {
  public struct Object: Hashable, Sendable {
    public let key: RecordKey
    /// The object's canonical encoding.
    public let bytes: [UInt8]
    /// The version that it replaces; zero for a new object.
    public let base: LogIndex

    /// `AuthorizationPolicy default/ratings`
    public var name: String { "\(key.kind) \(key.namespace.isEmpty ? "" : key.namespace + "/")\(key.name)" }
  }

  public let number: UInt64
  public let steps: Int
  /// The trial nodes, each with the incarnation of its process: a later process does not serve the change.
  public let lives: [NodeName: UInt64]
  /// The nodes that the trial nodes are compared with, each with its request count before the trial.
  public let baseline: [NodeName: UInt64]
  public let scope: TrialScope
  public let objects: [Object]
  /// The affected caller-service pairs seen only on non-trial nodes, and the number omitted from this list.
  private(set) var uncovered: [TrialPair] = []
  private(set) var furtherUncovered: Int = 0
  /// Whether the trial may be promoted even if some caller-service pairs had no requests.
  public var allowsUntried: Bool = false
  /// The number of recorded calls that the change would deny. Rare calls may not recur during a short trial.
  public var forecastRefusals: UInt64 = 0
  /// Whether the change sets a new timeout for responses or connections. It does not apply to those already open.
  public var limitsResponses: Bool = false
  public var limitsConnections: Bool = false

  /// - Parameter seconds: rounded up to whole steps.
  public init(number: UInt64, seconds: Int, on selection: TrialSelection, scope: TrialScope, objects: [Object]) {
    self.number = number
    self.scope = scope
    self.objects = objects
    steps = (seconds + TrialLimits.stepSeconds - 1) / TrialLimits.stepSeconds
    lives = selection.lives
    baseline = selection.baseline
    uncovered = Array(selection.uncovered.filter(\.fitsRecord).prefix(TrialLimits.uncoveredMax))
    furtherUncovered = selection.uncovered.count - uncovered.count
  }

  public var uncoveredText: String? { TrialPair.list(uncovered, besides: furtherUncovered) }

  public var seconds: Int { steps * TrialLimits.stepSeconds }
  public var nodes: [NodeName] { lives.keys.sorted() }

  /// An object of the trial that somebody has written or deleted since it began.
  func changedObject(in control: ControlState) -> Object? {
    objects.first { (control.objects[$0.key]?.version ?? .zero) != $0.base }
  }
}

extension Trial.Object {
  public init(_ put: ObjectPut, over control: ControlState) {
    self.init(key: put.key, bytes: put.bytes, base: control.objects[put.key]?.version ?? .zero)
  }
}

extension Trial {
  func encoded() -> [UInt8] {
    var writer = ByteWriter()
    writer.varint(number)
    writer.count(steps)
    for numbers in [lives, baseline] {
      writer.count(numbers.count)
      for (node, number) in numbers.sorted(by: { $0.key < $1.key }) {
        writer.string(node.string)
        writer.varint(number)
      }
    }
    scope.encode(to: &writer)
    writer.count(objects.count)
    for object in objects {
      object.key.encode(to: &writer)
      writer.lengthPrefixed(object.bytes)
      writer.varint(object.base.number)
    }
    writer.bool(allowsUntried)
    for count in [furtherUncovered, uncovered.count] { writer.count(count) }
    for pair in uncovered { pair.encode(to: &writer) }
    writer.varint(forecastRefusals)
    for flag in [limitsResponses, limitsConnections] { writer.bool(flag) }
    return writer.bytes
  }

  /// Ignores bytes behind the fields that it knows.
  init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    number = try reader.varint()
    steps = try reader.count(max: TrialLimits.seconds.upperBound / TrialLimits.stepSeconds)
    lives = try Self.numbers(from: &reader, max: TrialLimits.nodesMax)
    baseline = try Self.numbers(from: &reader, max: TrialLimits.baselineNodesMax)
    scope = try TrialScope(from: &reader)
    objects = try reader.list(max: TrialLimits.objectsMax) { reader throws(ByteError) in
      Object(
        key: try RecordKey(from: &reader), bytes: Array(try reader.lengthPrefixed(max: TrialLimits.objectBytesMax)),
        base: LogIndex(try reader.varint()))
    }
    guard !lives.isEmpty else { throw .malformed }
    // Trials stored before 0.3.0 end here, and did not require every affected pair to have requests.
    guard reader.remaining > 0 else {
      allowsUntried = true
      return
    }
    allowsUntried = try reader.bool()
    furtherUncovered = try reader.count(max: Int(Int32.max))
    for _ in 0..<(try reader.count(max: TrialLimits.uncoveredMax)) { uncovered.append(try TrialPair(from: &reader)) }
    guard reader.remaining > 0 else { return }
    forecastRefusals = try reader.varint()
    limitsResponses = try reader.bool()
    limitsConnections = try reader.bool()
  }

  private static func numbers(from reader: inout ByteReader, max: Int) throws(ByteError) -> [NodeName: UInt64] {
    var numbers: [NodeName: UInt64] = [:]
    for _ in 0..<(try reader.count(max: max)) {
      let node = try reader.dnsLabel()
      numbers[node] = try reader.varint()
    }
    return numbers
  }
}
