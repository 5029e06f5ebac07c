import SnapshotModel

/// A cluster that an EnvoyFilter adds: another name for a service that filters call.
public struct AddedCluster: PatchSettings {
  public let name: String
  public let service: CalledService
}

extension PatchTranslation {
  static let addedCluster = PatchTranslation(
    .value(of: [.cluster]) { patch, value in
      guard !patch.operation.merges, value.hasForeign("load_assignment") || value.hasForeign("loadAssignment") else {
        return nil
      }
      let endpoints = value.tree("load_assignment")["endpoints"].items.flatMap { $0[snake: "lb_endpoints"].items }
      let socket = endpoints.first?["endpoint"]["address"][snake: "socket_address"]
      let name = value.requiredString("name")
      // Ignore the cluster's connection settings: the target service's own configuration applies instead.
      value.ignoreOthers()
      guard let host = socket?["address"].text, let port = socket?[snake: "port_value"].number.flatMap(UInt16.init(exactly:))
      else { return nil }
      let service = CalledService(named: host[...], port: port)
      let replacesService = name.hasPrefix("outbound|") && name != "outbound|\(port)||\(service.host)"
      return replacesService ? nil : AddedCluster(name: name, service: service)
    },
    rows: Row(
      purpose: "a name for a service that filters call", patch: "`CLUSTER`, `ADD`",
      translated: "`name`, and the first address of `load_assignment`, which needs a Service or ServiceEntry"))
}
