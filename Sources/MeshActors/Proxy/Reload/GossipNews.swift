import Cluster
import Membership
import Primitives

/// The gossip that the present process passes on to a process that it has replaced. The replaced process has left the cluster's
/// protocols, but must still know which nodes live and which services have another instance. The two may be of different versions.
public struct GossipNews: Codable, Sendable {
  /// Says what a replaced process has already got.
  public struct Mark: Codable, Sendable, Equatable {
    /// The other numbers hold only for the process with this incarnation.
    fileprivate let incarnation: UInt64
    fileprivate let registry: UInt64
    fileprivate let members: Int
  }

  private struct Node: Codable, Sendable {
    let name: NodeName
    let host: String
    let port: UInt16
    let incarnation: UInt64
    let metadata: [UInt8]
    let state: UInt8

    init(_ member: Member) {
      name = member.name
      host = member.address.host
      port = member.address.port
      incarnation = member.incarnation
      metadata = member.record.metadata
      state = member.state.rawValue
    }

    func member(since moment: Instant) -> Member {
      let address = NodeAddress(host: host, port: port)
      let record = MemberRecord(name: name, address: address, incarnation: incarnation, metadata: metadata)
      return Member(record: record, state: MemberState(rawValue: state) ?? .dead, since: moment)
    }
  }

  public let mark: Mark
  /// Nil if no member has changed.
  private let members: [Node]?
  /// The payloads of the registry entries that have changed, in Base64.
  private let entries: [String]

  /// Nil if nothing has changed since `known`.
  public init?(in view: ClusterView, ofProcess incarnation: UInt64, since known: Mark?) {
    let known = known?.incarnation == incarnation ? known : nil
    mark = Mark(incarnation: incarnation, registry: view.registry.changeMark, members: view.members.hashValue)
    guard mark != known else { return nil }
    members = mark.members == known?.members ? nil : view.members.map(Node.init)
    let changed = known.flatMap { view.registry.keysChanged(since: $0.registry) }
    let keys = changed.map(Array.init) ?? view.registry.keys(of: .node) + view.registry.keys(of: .workload)
    entries = keys.compactMap { view.registry.signedEntry($0).map { Base64.encode($0.payload) } }
  }

  /// Updates the members and the registry in a replaced process's view.
  ///
  /// - Parameter own: this node's registry entries. They are not updated, since `FollowedState` says when its workloads end.
  func apply(to view: inout ClusterView, keeping own: Set<RegistryKey>, at now: Instant) {
    if let members { view.members = members.map { $0.member(since: now) } }
    for entry in entries {
      if let payload = Base64.decode(entry) { view.registry.adopt(verified: payload, unlessAmong: own, at: now) }
    }
    view.registryVersion &+= 1
  }
}
