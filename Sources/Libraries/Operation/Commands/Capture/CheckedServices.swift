import AdminProtocol
import Capture
import Primitives

/// The `--service-check` services that contain workloads which are about to be detached.
struct CheckedServices {
  private let client: AdminClient?
  private let before: [ServiceInfo]

  init(of files: [OptionsFile], client: AdminClient?) {
    self.client = client
    let names = Set(files.flatMap { file in file.checkedServices.map { [file.service?.namespace ?? "default", $0] } })
    before =
      names.isEmpty ? [] : ((try? client?.call(AdminAPI.services)) ?? []).filter { names.contains([$0.namespace, $0.name]) }
  }

  func warnings(without leaving: [WorkloadInfo]) -> [String] {
    Self.endpoints(of: before).compactMap { service, endpoints in
      let healthy = endpoints.filter { $0.health == "healthy" }
      let staying = healthy.filter { endpoint in
        !leaving.contains { $0.namespace == service.namespace && $0.node == endpoint.node && $0.name == endpoint.workload }
      }
      guard !healthy.isEmpty, staying.isEmpty else { return nil }
      return "\(service.namespace)/\(service.name) will have no healthy endpoint left, so new calls to that name fail; "
        + "give its clients the server's address"
    }
  }

  /// The services left without any workload. Read this after the workloads have gone.
  var emptied: [(namespace: String, name: String)] {
    let now = before.isEmpty ? [] : (try? client?.call(AdminAPI.services)) ?? []
    return Self.endpoints(of: before).map { ($0.service.namespace, $0.service.name) }.filter { name in
      now.filter { ($0.namespace, $0.name) == name }.flatMap(\.endpoints).allSatisfy { $0.health == "leaving" }
    }
  }

  private static func endpoints(of services: [ServiceInfo]) -> [(service: ServiceInfo, endpoints: [EndpointInfo])] {
    Dictionary(grouping: services) { "\($0.namespace)/\($0.name)" }.sorted { $0.key < $1.key }.map {
      ($0.value[0], $0.value.flatMap(\.endpoints))
    }
  }
}
