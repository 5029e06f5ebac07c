import AdminProtocol
import Cluster
import Consensus
import MeshActors
import MeshObjects
import Primitives

/// Begins and ends the dedications of Gateways, for `gateway add` and `gateway remove`.
struct DedicationChanges {
  private typealias Dedication = GatewayDedications.Dedication

  /// Both commands also work without a quorum, so they do not wait long for one.
  private static let timeout: Duration = .seconds(5)
  /// Time for gossip: the configuration role's holder records a gateway again until it learns that the gateway is gone.
  private static let gossipDelay: Duration = .milliseconds(500)
  private static let attemptsMax: Int = 4

  let cluster: ClusterRuntime
  let configurationClient: ConfigurationClient

  private var node: String { cluster.local.name.string }
  private var stored: GatewayDedications { GatewayDedications(in: cluster.view.control) }

  /// Records this node's gateway. Returns whether the Gateway stays dedicated if the node stops.
  func store(_ gateway: ObjectKey) async -> Bool {
    let own = Dedication(of: gateway, on: node)
    if cluster.isWorker {
      // A worker node may not write, so the role's holder does.
      await awaitView(of: cluster, by: .now + Self.timeout) { GatewayDedications(in: $0.control).all.contains(own) }
    } else if let change = stored.change(recording: [own]) {
      _ = try? await configurationClient.write(change, author: node, deadline: .now + Self.timeout)
    }
    return stored.gateways.contains(gateway)
  }

  /// Ends the dedication of the gateway that this node has just removed. Returns why the Gateway stays dedicated, if that may
  /// surprise.
  func endOwn(_ gateway: ObjectKey) async -> String? {
    let removed = Dedication(of: gateway, on: node)
    await awaitView(of: cluster, by: .now + Self.gossipDelay) { !$0.listedDedications.contains(removed) }
    if !cluster.isWorker { try? await end([removed, Dedication(of: gateway, on: "")]) }
    guard stored.all.subtracting(cluster.view.listedDedications).contains(where: { $0.gateway == gateway }) else { return nil }
    return "the Gateway \(gateway.name) stays dedicated to gateways that do not run; to end that, run on a control node: "
      + "mesh-node gateway remove --for \(gateway.name) -n \(gateway.namespace)"
  }

  /// Ends the dedications of a Gateway whose gateways no node lists any more, and returns what has become of it.
  func endAbsent(_ gateway: ObjectKey) async throws -> String {
    let view: ClusterView = cluster.view
    let listed: Set<Dedication> = view.listedDedications.filter { $0.gateway == gateway }
    let absent: Set<Dedication> = stored.all.filter { $0.gateway == gateway }.subtracting(listed)
    let nodes: String = listed.map(\.node).sorted().joined(separator: ", ")
    guard !absent.isEmpty else {
      if listed.isEmpty {
        throw AdminFailure(code: .notFound, message: "\(gateway) has no gateway of its own; see: mesh-node gateway list")
      }
      throw AdminFailure(
        code: .conflict,
        message: "\(gateway) has its gateways on \(nodes); run this command there, or, for a host that is lost, "
          + "repeat it after: mesh-node node forget NODE")
    }
    try await end(absent)
    return listed.isEmpty ? "\(gateway) has no gateway of its own any more" : "\(gateway) now has gateways only on \(nodes)"
  }

  /// Deletes the records, except those of gateways that run.
  private func end(_ dedications: Set<Dedication>) async throws {
    for _ in 0..<Self.attemptsMax {
      guard let change = stored.change(recording: [], ending: dedications.subtracting(cluster.view.listedDedications)) else {
        return
      }
      _ = try await configurationClient.write(change, author: node, deadline: .now + Self.timeout)
      try await Task.sleep(for: Self.gossipDelay)
    }
    throw AdminFailure(code: .conflict, message: "the node with the configuration role still knows the gateway; try again")
  }
}
