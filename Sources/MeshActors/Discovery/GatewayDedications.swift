import Cluster
import Consensus
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel

/// The Gateways that have gateways of their own, as the Raft log has them.
///
/// A stopped node leaves the registry, and the default gateways would then publish its private Gateway. So each pair of a Gateway
/// and a node has a record, which only `gateway remove` deletes.
package struct GatewayDedications: Sendable {
  package struct Dedication: Hashable, Sendable {
    package let gateway: ObjectKey
    /// Empty for gateways that were down at the upgrade from 0.6.0, which did not note their nodes.
    package let node: String

    package init(of gateway: ObjectKey, on node: String) {
      self.gateway = gateway
      self.node = node
    }

    fileprivate var key: RecordKey {
      GatewayDedications.kind.key(namespace: gateway.namespace, name: "\(gateway.name)@\(node)")
    }
  }

  private static let kind: MeshRecords.Kind = .served("GatewayDedication")
  /// Lists the marks that have become records, so that none of them revives a dedication that has ended.
  private static let convertedKey: RecordKey = MeshRecords.Kind.served("GatewayDedicationMarks").key(name: "converted")
  /// 0.6.0 marks the service of a dedicated gateway by a name with this prefix in the address table.
  fileprivate static let markPrefix: String = "_gateway."
  /// Keeps a node that makes up Gateways from filling the store of records.
  private static let recordsMax: Int = 4_096

  private let recorded: Set<Dedication>
  /// The dedications that only a mark has.
  private let marked: Set<Dedication>
  /// All marks, if some of them have yet to be converted.
  fileprivate let unconvertedMarks: Set<String>?

  package init(in control: ControlState) {
    let recorded: [Dedication] = Self.recordKeys(in: control).map { key in
      let gateway = ObjectKey(kind: .kubernetesGateway, namespace: key.namespace, name: String(key.name.prefix { $0 != "@" }))
      return Dedication(of: gateway, on: String(key.name.drop { $0 != "@" }.dropFirst()))
    }
    let marks: [String] = control.addresses.lazy.map(\.key).filter { $0.hasPrefix(Self.markPrefix) }
    let hosts = Set(marks.map { String($0.dropFirst(Self.markPrefix.count)) }.filter { control.addresses[$0] != nil })
    let converted = String(decoding: control.auxiliary.records[Self.convertedKey]?.bytes ?? [], as: UTF8.self)
    let new: Set<String> = hosts.subtracting(converted.split(separator: " ").map(String.init))
    self.recorded = Set(recorded)
    marked = Set(
      Self.gateways(behind: new, in: control).subtracting(recorded.map(\.gateway)).map { Dedication(of: $0, on: "") })
    unconvertedMarks = new.isEmpty ? nil : hosts
  }

  package static func recordKeys(in control: ControlState) -> Set<RecordKey> { Set(control.auxiliary.mesh[kind].keys) }

  package var all: Set<Dedication> { recorded.union(marked) }
  package var gateways: Set<ObjectKey> { Set(all.map(\.gateway)) }
  var nodes: [ObjectKey: [String]] {
    Dictionary(grouping: all, by: \.gateway).mapValues { $0.map(\.node).filter { !$0.isEmpty }.sorted() }
  }

  /// The change that records the marks and the running gateways, and deletes the ended dedications. Nil if the log needs none.
  package func change(recording running: Set<Dedication>, ending ended: Set<Dedication> = []) -> AuxiliaryChange? {
    let withKnownNodes = Set(running.map(\.gateway))
    let new = running.union(marked.filter { !withKnownNodes.contains($0.gateway) }).subtracting(recorded).subtracting(ended)
    var change = AuxiliaryChange()
    change.puts = new.map(\.key).sorted().prefix(max(0, Self.recordsMax - recorded.count)).map {
      ObjectPut(key: $0, bytes: Array("{}".utf8))
    }
    if let hosts = unconvertedMarks {
      change.puts.append(ObjectPut(key: Self.convertedKey, bytes: Array(hosts.sorted().joined(separator: " ").utf8)))
    }
    change.deletes = ended.intersection(recorded).map(\.key).sorted()
    return change.puts.isEmpty && change.deletes.isEmpty ? nil : change
  }

  /// The Gateways whose gateways have these services: by the usual name, or by the one that the Gateway asks for.
  private static func gateways(behind hosts: Set<String>, in control: ControlState) -> Set<ObjectKey> {
    if hosts.isEmpty { return [] }
    let kinds: Set<String> = [ObjectKind.kubernetesGateway.rawValue, ObjectKind.gatewayClass.rawValue]
    let objects: [MeshObject] = control.objects.filter { kinds.contains($0.key.kind) }.compactMap {
      try? MeshObject.decode(canonical: $0.value.bytes)
    }
    let classes: [MeshObject] = objects.filter { $0.key.kind == .gatewayClass }
    let services: [[Substring]] = hosts.map { Array($0.split(separator: ".").prefix(2)) }.filter { $0.count == 2 }
    var found = Set(
      objects.filter { object in
        GatewayDefinition(for: object.key, among: [object] + classes).map {
          services.contains([$0.name[...], $0.namespace[...]])
        }
          ?? false
      }.map(\.key))
    let ending: String = GatewayDefinition.name(forGateway: "")
    for service in services where service[0].hasSuffix(ending) {
      let name = String(service[0].dropLast(ending.count))
      found.insert(ObjectKey(kind: .kubernetesGateway, namespace: String(service[1]), name: name))
    }
    return found
  }
}

extension ClusterView {
  /// The dedicated gateways in the registry, which also lists those of dead nodes.
  package var listedDedications: Set<GatewayDedications.Dedication> {
    Set(
      gateways.filter { GatewayLabels.isNamed($0.labels) }.compactMap { record in
        record.labels[GatewayLabels.gatewayName].map {
          GatewayDedications.Dedication(
            of: ObjectKey(kind: .kubernetesGateway, namespace: record.namespace, name: $0), on: record.node.string)
        }
      })
  }
}

/// Tells the compiler the dedicated Gateways.
package struct DedicationFeed: SnapshotInput {
  private var records: Set<RecordKey> = []
  private var addresses = AddressTable()
  private var hasUnconvertedMarks: Bool = false

  package init() {}

  package mutating func prepare(_ round: inout SnapshotRound, _ compiler: inout SnapshotCompiler) {
    let control: ControlState = round.control
    let present: Set<RecordKey> = GatewayDedications.recordKeys(in: control)
    let hasNewMarks: Bool = control.addresses.changes(since: addresses).allocated.keys.contains {
      $0.hasPrefix(GatewayDedications.markPrefix)
    }
    addresses = control.addresses
    guard hasNewMarks || hasUnconvertedMarks || present != records else { return }
    let dedications = GatewayDedications(in: control)
    records = present
    hasUnconvertedMarks = dedications.unconvertedMarks != nil
    compiler.dedicatedGateways = dedications.gateways
  }
}
