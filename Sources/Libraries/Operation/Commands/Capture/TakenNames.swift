import AdminProtocol
import Capture

extension AdminClient {
  /// Whatever has a name in the mesh, except the workloads of this host that have just ended.
  func nameHolders() throws -> [NameHolder] {
    let workloads = try call(AdminAPI.workloads).filter { $0.node != node || !["leaving", "crashed"].contains($0.health) }
    // A crashed workload is listed with a service even if it had no port. If it had one, its service is listed in its own right.
    let running: [NameHolder] = workloads.map {
      NameHolder(
        $0.service ?? $0.serviceAccount, in: $0.namespace, on: $0.node, isServer: $0.service != nil && $0.health != "crashed")
    }
    return running + (try call(AdminAPI.absentServices)).map { NameHolder($0.name, in: $0.namespace, on: nil) }
  }
}

extension WorkloadRequest {
  /// Refuses a name that was taken from a unit or container, and that another service has.
  ///
  /// - Parameter stored: the file of the same attachment, which may keep the name that it has.
  func requireFreeName(_ given: Arguments, stored: OptionsFile, among holders: () throws -> [NameHolder]) throws {
    let isOwn: Bool = stored.service.map { $0 == (namespace, service) } == true
    guard given.value("service") == nil, !isOwn, let rivals = try holders().rivals(of: service, in: namespace) else { return }
    throw CommandFailure(
      "nothing was attached: the namespace \(namespace) has \(rivals) already\n"
        + "if this is a replica of that service, add --service \(service); to keep them apart, add --service with another name")
  }
}
