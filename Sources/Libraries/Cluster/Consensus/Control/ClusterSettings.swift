import Primitives

/// Settings of the cluster file that hold for all nodes, and that may change while the cluster runs.
///
/// The nodes' files may differ, so the Raft log decides. A setting that the log lacks is taken from the node's own file.
public struct ClusterSettings: Hashable, Sendable {
  /// The settings, named as in the cluster file. The raw values are stored in the Raft log.
  public enum Key: UInt8, CaseIterable, Sendable {
    case voters = 1
    case tenantIsolation = 2
    case workloadSeconds = 3
    case nodeSeconds = 4
    case authoritySeconds = 5
    /// The time after which dead nodes are removed. 0 means never.
    case forgetDeadNodesSeconds = 6
    /// The maximum number of CAs. It is not in the cluster file, and the leader raises it as needed.
    case authorities = 7

    public var defaultValue: UInt64 {
      switch self {
      case .voters: 3
      case .tenantIsolation, .forgetDeadNodesSeconds: 0
      case .authorities: UInt64(ControlLimits.firstTrustAnchorsMax)
      case .workloadSeconds, .nodeSeconds: 86_400
      case .authoritySeconds: 3650 * 86_400
      }
    }

    func admits(_ value: UInt64) -> Bool {
      switch self {
      case .voters: [1, 3, 5, 7].contains(value)
      case .tenantIsolation: value <= 1
      case .forgetDeadNodesSeconds: value == 0 || ClusterSettings.lifetimeSeconds.contains(value)
      case .authorities: value == ControlLimits.trustAnchorsMax
      case .workloadSeconds, .nodeSeconds, .authoritySeconds: ClusterSettings.lifetimeSeconds.contains(value)
      }
    }
  }

  /// The allowed lifetimes, from just long enough to retry a renewal up to ten years.
  public static let lifetimeSeconds: ClosedRange<UInt64> = 10...(3650 * 86_400)

  private var values: [Key: UInt64]

  public init(_ values: [Key: UInt64] = [:]) { self.values = values }

  public subscript(key: Key) -> UInt64? { values[key] }
  public var isEmpty: Bool { values.isEmpty }

  public var voters: Int? { values[.voters].map { Int($0) } }
  public var isolatesTenants: Bool? { values[.tenantIsolation].map { $0 == 1 } }
  public var deadNodePeriod: Duration? { values[.forgetDeadNodesSeconds].flatMap { $0 == 0 ? nil : .seconds($0) } }
  public var authoritiesMax: Int { Int(values[.authorities] ?? Key.authorities.defaultValue) }
  public func lifetime(_ key: Key) -> Duration? { values[key].map { .seconds($0) } }

  public func changed(by change: ClusterSettings) -> ClusterSettings { ClusterSettings(values.merging(change.values) { $1 }) }

  /// Returns the changes that a node should propose to these settings: values that an operator edited in its file, and values
  /// missing from the log. A merely outdated file changes nothing.
  ///
  /// - Parameter last: the file's settings when its edits were last committed to the log. Nil at the first start.
  public func change(toward file: ClusterSettings, last: ClusterSettings?) -> ClusterSettings {
    ClusterSettings(
      file.values.filter { key, value in
        let isEdited = last?[key].map { $0 != value } ?? false
        let inForce = values[key] ?? key.defaultValue
        return value != inForce && (isEdited || values[key] == nil)
      })
  }

  public func encode(to writer: inout ByteWriter) {
    writer.count(values.count)
    for (key, value) in values.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
      writer.uint8(key.rawValue)
      writer.varint(value)
    }
  }

  public init(from reader: inout ByteReader) throws(ByteError) {
    values = [:]
    for _ in 0..<(try reader.count(max: Key.allCases.count)) {
      guard let key = Key(rawValue: try reader.uint8()) else { throw .malformed }
      let value = try reader.varint()
      guard key.admits(value) else { throw .malformed }
      values[key] = value
    }
  }
}

extension ControlState {
  /// The settings change that raises the limit on CAs. Nil if the limit suffices or is already at its maximum.
  public var roomForAuthorities: ClusterSettings? {
    guard settings[.authorities] == nil, trust.anchors.count > ControlLimits.trustAnchorsBeforeRaise else { return nil }
    return ClusterSettings([.authorities: UInt64(ControlLimits.trustAnchorsMax)])
  }

  mutating func changeSettings(_ change: ClusterSettings) -> Outcome {
    let next = settings.changed(by: change)
    guard next != settings else { return .unchanged(revision: revision) }
    settings = next
    return .applied(revision: revision)
  }
}
