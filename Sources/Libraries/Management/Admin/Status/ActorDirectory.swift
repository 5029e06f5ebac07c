import AdminProtocol
import Cluster
import Consensus
import Membership
import MeshActors
import Primitives
import Transport

/// Lists the actors of the nodes.
struct ActorDirectory {
  let cluster: ClusterRuntime
  let system: SocketActorSystem
  let nodeInspection: NodeInspection

  private static let roleByActor: [String: Role] = [
    ConfigActor.name: .configuration, CertificateAuthorityActor.name: .certificateAuthority, DiscoveryActor.name: .discovery,
  ]

  func own() async -> [ActorInfo] {
    let confirmed: [Role] = await cluster.confirmedRoles()
    let served = Dictionary(grouping: system.servedCalls, by: \.actor)
    return system.actorNames.map { actor in
      let rows: [ServedCalls] = served[actor] ?? []
      let role: Role? = Self.roleByActor[actor].flatMap { confirmed.contains($0) ? $0 : nil }
      return ActorInfo(
        node: cluster.local.name.string, actor: actor, role: role.map { "\($0)" }, total: ActorCalls(rows),
        functions: Dictionary(grouping: rows, by: \.function).mapValues(ActorCalls.init))
    }
  }

  /// - Parameter name: nil for all live nodes.
  func actors(of name: String?) async throws -> ActorsInfo {
    let members: [Member] = cluster.view.members
    guard let name else { return await actors(of: members.filter(\.state.isLive).map(\.name), within: .seconds(2)) }
    guard let member = members.first(where: { $0.name.string == name }) else {
      throw AdminFailure(code: .notFound, message: "there is no node '\(name)'; see: mesh-node members")
    }
    return await actors(of: [member.name], within: .seconds(2))
  }

  func actors(of nodes: [NodeName], within timeout: Duration) async -> ActorsInfo {
    let (answers, missing) = await nodeInspection.gather(from: nodes) { name in
      name == cluster.local.name ? await own() : try await nodeInspection.actors(on: name, within: timeout)
    }
    return ActorsInfo(actors: nodes.sorted().flatMap { answers[$0] ?? [] }, missing: RequestSearch.list(missing))
  }
}

extension ActorCalls {
  fileprivate init(_ rows: [ServedCalls]) {
    let results = Dictionary(rows.map { ($0.result, $0.count) }, uniquingKeysWith: +)
    let calls = results.values.reduce(0, +)
    self.init(calls: calls, failures: calls - results[ServedCalls.success, default: 0], results: results)
    meanMilliseconds = calls == 0 ? nil : rows.reduce(0) { $0 + $1.seconds } * 1000 / Double(calls)
  }
}
