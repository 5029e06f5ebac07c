import Networking
import Primitives
import Proxy
import SnapshotModel
import Traffic

/// A possible destination in this site of an explained call: a workload, or a server outside the mesh.
struct ExplainReceiver {
  /// `namespace/name` and its node; nil outside the mesh.
  var workload: (name: String, node: String)?
  var address: String
  var port: UInt16
  /// An index into the snapshot's services.
  var service: Int?
  var declared: PortProtocol = .tcp
  /// What the route does to the headers of a request.
  var changes: [HeaderOperations] = []

  /// Lists the receivers that the explained call may reach.
  ///
  /// - Parameter isRoutedHere: false if another site picks the endpoint. It ignores this site's priorities, so every eligible endpoint counts.
  static func all(of explanation: Explanation, _ target: ExplainTarget, isRoutedHere: Bool, _ snapshot: MeshSnapshot)
    -> [ExplainReceiver]
  {
    let applications = LocalApplications(snapshot)
    if explanation.verdict.kind == .passthrough {
      return target.passedTo.flatMap { applications.port(at: $0) }.map { [ExplainReceiver($0, snapshot)] } ?? []
    }
    var found: [ExplainReceiver] = []
    for view in explanation.clusters {
      guard let cluster = view.cluster(in: snapshot) else { continue }
      var outside = ExplainReceiver(address: "", port: cluster.targetPort ?? cluster.port, service: cluster.service)
      outside.changes = view.requestChanges
      if cluster.discovery == .originalDestination { found.append(outside) }
      let candidates = isRoutedHere ? view.endpointsInUse : view.endpoints.filter(\.isEligible)
      for endpoint in candidates where endpoint.site == nil {
        guard let colon = endpoint.address.lastIndex(of: ":"),
          let port = UInt16(endpoint.address[endpoint.address.index(after: colon)...])
        else { continue }
        var receiver = outside
        receiver.address = AddressForm.unbracketed(endpoint.address[..<colon])
        receiver.port = port
        if let name = endpoint.workload, let node = endpoint.node {
          receiver.workload = (name, node)
          if !target.isUDP { receiver.declared = declaration(of: cluster, snapshot) }
        } else if !target.isUDP, let localPort = receiver.localPort(among: applications, snapshot) {
          receiver = ExplainReceiver(localPort, snapshot)
          receiver.changes = view.requestChanges
        }
        found.append(receiver)
      }
    }
    return found
  }

  /// The policies that the caller's node enforces for a service outside the mesh.
  func leaving(_ snapshot: MeshSnapshot) -> AccessPolicies? {
    service.flatMap { snapshot.leaving[$0] ?? snapshot.leaving[AccessPolicies.otherServices] }
  }

  /// The port of a local application that has this receiver's address. Nil if the policies for outside services apply instead.
  private func localPort(among applications: LocalApplications, _ snapshot: MeshSnapshot) -> LocalApplications.Port? {
    guard leaving(snapshot) == nil else { return nil }
    return SocketAddress(endpoint: address, port: port).flatMap { applications.port(at: $0) }
  }

  private static func declaration(of cluster: Cluster, _ snapshot: MeshSnapshot) -> PortProtocol {
    guard let service = cluster.service.map({ snapshot.services[$0] }),
      let port = service.ports.first(where: { $0.number == cluster.port })
    else { return cluster.protocol }
    return service.declaration(of: port)
  }
}

extension ExplainReceiver {
  fileprivate init(_ port: LocalApplications.Port, _ snapshot: MeshSnapshot) {
    let local = snapshot.localWorkloads[port.localWorkload]
    let facts = snapshot.workloads[local.workload]
    self.init(
      workload: ("\(facts.namespace)/\(facts.name)", facts.node.string), address: local.address, port: port.number,
      service: port.service, declared: port.declared)
  }
}
