import AdminProtocol
import FeatureSupport
import FoundationEssentials
import MeshActors
import Primitives

/// Answers what the `NodeInspection` of another node asks.
package struct InspectionAnswers: Sendable {
  private typealias Reply = NodeInspection.Reply

  let nodeName: NodeName
  let snapshots: SnapshotPublisher
  let actorDirectory: ActorDirectory
  let gatewayProbe: GatewayProbe
  let healthFailures: HealthFailures
  let nodeInspection: NodeInspection
  let requestExplainer: RequestExplainer

  package func answer(_ subject: String, _ question: [UInt8]) async throws -> [UInt8] {
    do {
      switch NodeInspection.Subject(rawValue: subject) {
      case .explain:
        let request = try JSONDecoder().decode(ExplainRequest.self, from: Data(question))
        return try Self.encoded(Reply(answer: await requestExplainer.explainHere(request)))
      case .reachablePorts: return try Self.encoded(Reply(answer: await nodeInspection.ownReachablePorts()))
      case .keySets:
        let names = try JSONDecoder().decode([String].self, from: Data(question))
        return try Self.encoded(Reply(answer: await PeerKeySets(names, of: snapshots)))
      case .healthFailures: return try Self.encoded(Reply(answer: await healthFailures.own()))
      case .actors: return try Self.encoded(Reply(answer: await actorDirectory.own()))
      case .probe:
        let request: GatewayProbeRequest = try JSONDecoder().decode(GatewayProbeRequest.self, from: Data(question))
        return try Self.encoded(Reply(answer: await gatewayProbe.here(request)))
      case .trustDomain:
        let asked: DomainRenaming.Question = try JSONDecoder().decode(DomainRenaming.Question.self, from: Data(question))
        return try Self.encoded(Reply(answer: await nodeInspection.servesDomain(asked, on: nodeName)))
      case nil: throw AdminFailure(code: .notFound, message: "node \(nodeName) is of another version; ask on its host")
      }
    } catch {
      return try Self.encoded(Reply<Bool>(failure: AdminFailure(error)))
    }
  }

  private static func encoded(_ reply: some Encodable) throws -> [UInt8] { Array(try JSONEncoder().encode(reply)) }
}
