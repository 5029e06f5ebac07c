import Primitives
import SnapshotModel

/// Finds the hosts of a VirtualService whose rules reach only callers by proxy.
///
/// A captured connection to an unknown address passes unread, unless a ServiceEntry makes its port one of HTTP.
struct OutsideHosts {
  let directory: ServiceDirectory

  func problems(of service: VirtualService, in namespace: String) -> [References.Problem] {
    let isForMesh: Bool = GatewayName.resolve(service.gateways, namespace: namespace).contains(GatewayName.mesh)
    guard isForMesh, !service.http.isEmpty, directory.discovered.contains(namespace) else { return [] }
    return service.hosts.enumerated().compactMap { position, written -> References.Problem? in
      let host: String = HostName.resolve(written, namespace: namespace, domain: directory.domain)
      guard isOutside(host, seenFrom: namespace) else { return nil }
      return References.Problem(
        severity: .info, code: Finding.Code.differentProxy, path: (.spec / "hosts")[position],
        reason:
          "no service is known as \(host), so these rules hold for calls by proxy to port 80, and captured calls can miss them",
        hint: "captured callers need a ServiceEntry for this host, with an HTTP port")
    }
  }

  /// A name of the mesh is left out, since its service may be registered later.
  private func isOutside(_ host: String, seenFrom namespace: String) -> Bool {
    let isOfMesh: Bool = [".\(directory.domain)", ExportedService.suffix].contains(where: host.hasSuffix)
    if isOfMesh { return false }
    return !directory.services(concernedBy: host).contains { Visibility.allows($0.exportTo, namespace) }
  }
}
