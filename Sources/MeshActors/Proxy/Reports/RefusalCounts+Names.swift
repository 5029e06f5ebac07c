import Capture
import Proxy
import SnapshotModel
import Telemetry

extension RefusalCounts {
  /// Merges the refusals of the proxy threads and the kernel. Hosts are resolved to services here, off the request path.
  init(of workers: [RefusalCounts], resets: [StrictResets], in snapshot: MeshSnapshot?) {
    self.init()
    for (call, refused) in workers.lazy.flatMap(\.calls) {
      let service = call.service.isInMesh ? nil : snapshot?.service(named: call.service.name, in: call.caller.namespace)
      add(
        RefusedCall(from: call.caller, to: service ?? call.service, call.reason), count: refused.count, detail: refused.detail,
        during: refused.times)
    }
    for reset in resets {
      let call = RefusedCall(
        from: RefusedCall.Party(name: reset.address), to: snapshot?.service(atStrictPort: reset.port) ?? .unknown,
        .mutualTLSRequired)
      add(call, count: reset.count, detail: "reset at port \(reset.port)")
    }
  }
}

extension MeshSnapshot {
  fileprivate func service(named host: String, in namespace: String) -> RefusedCall.Party? {
    firstService { service in
      let isShortName = service.name == host && service.namespace == namespace
      if service.host == host || isShortName { return true }
      return service.host.hasPrefix(host + ".") && host.hasPrefix("\(service.name).\(service.namespace)")
    }.map(party(ofService:))
  }

  fileprivate func service(atStrictPort port: UInt16) -> RefusedCall.Party? {
    for (index, local) in localWorkloads.enumerated() where local.access.mutualTLS.holds(forPort: port) {
      guard let position = local.ports.firstIndex(where: { $0.port == port }) else { continue }
      return party(ofLocal: index, service: local.services.indices.contains(position) ? local.services[position] : nil)
    }
    return nil
  }
}
