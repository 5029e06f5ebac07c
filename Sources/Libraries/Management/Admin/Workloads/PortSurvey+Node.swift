import AdminProtocol
import Cluster
import MeshActors
import Primitives
import Transport

extension PortSurvey {
  /// - Parameter list: ports between commas.
  static func all(of list: String, in cluster: ClusterRuntime, using system: SocketActorSystem) async throws -> [PortSurvey] {
    let ports = list.split(separator: ",").map { UInt16($0) ?? 0 }
    guard ports.count <= portsMax, !ports.contains(0) else {
      throw AdminFailure.invalid("ports is a list of at most \(portsMax) ports, like 80,8081")
    }
    return await ReachabilityActor.survey(ports, cluster, using: system).sorted { $0.key < $1.key }.map {
      port, answers in
      PortSurvey(
        port: port, reachedFrom: answers.filter(\.value).map(\.key.string).sorted(),
        closedTo: answers.filter { !$0.value }.map(\.key.string).sorted())
    }
  }
}
