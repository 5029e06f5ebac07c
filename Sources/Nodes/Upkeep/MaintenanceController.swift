import Admin
import Cluster
import Consensus
import FeatureSupport
import Membership
import Primitives
import Problems

/// Tells the other nodes of this host's maintenance. Under the configuration role, it keeps the log's list of such hosts.
struct MaintenanceController: NodeComponent {
  typealias Publish = @Sendable ([(key: RegistryKey, body: [UInt8]?)]) async throws -> Void

  /// The polling interval for the end of maintenance. Its start is noticed when a workload or the node stops.
  private static let interval: Duration = .milliseconds(250)
  /// Polling catches entries that arrive after their node stopped. Watching the registry would make the leader scan all nodes.
  private static let idleInterval: Duration = .seconds(10)
  /// Long enough for several Raft elections.
  private static let writeTimeout: Duration = .seconds(10)

  private let cluster: any ClusterAccess
  private let hasBegun: @Sendable () -> Bool
  private let publish: Publish

  init(cluster: any ClusterAccess, hasBegun: @escaping @Sendable () -> Bool, publish: @escaping Publish) {
    self.cluster = cluster
    self.hasBegun = hasBegun
    self.publish = publish
  }

  func run() async {
    async let recording: Void = Reconciler(cluster, on: [.members, .trust], holding: .configuration).run { await record() }
    await Reconciler(cluster, on: .registry).run { await announce() }
    await recording
  }

  func stop(_ phase: StopPhase) async {
    if case .leaving = phase { _ = await announce() }
  }

  func problems() async -> [Problem] { cluster.view.nodesInMaintenance.map(Problem.maintenance(of:)) }

  private func announce() async -> Reconciler.Next {
    let name = cluster.local.name
    let isOn = hasBegun()
    if isOn != cluster.view.announcesMaintenance(name) {
      do { try await publish([(MaintenanceKeys.key(of: name), isOn ? [1] : nil)]) } catch { return .retry() }
    }
    return isOn ? .after(Self.interval) : .never
  }

  private func record() async -> Reconciler.Next {
    let view = cluster.view
    let wanted = Set(view.nodesInMaintenance.map { MaintenanceKeys.records.key(name: $0.string) })
    let recorded = Set(view.control.auxiliary.mesh[MaintenanceKeys.records].keys)
    if wanted != recorded {
      var change = AuxiliaryChange()
      change.puts = wanted.subtracting(recorded).sorted().map { ObjectPut(key: $0, bytes: Array("{}".utf8)) }
      change.deletes = recorded.subtracting(wanted).sorted()
      guard (try? await cluster.write(change, author: "maintenance", within: Self.writeTimeout)) == true else {
        return .retry()
      }
    }
    return .after(wanted.isEmpty ? Self.idleInterval : Self.interval)
  }
}
