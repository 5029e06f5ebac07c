import AdminProtocol
import Cluster
import MeshActors
import Networking
import Primitives

/// Says why workloads fail their health checks, and what to do.
struct HealthFailures {
  let cluster: ClusterRuntime
  let localWorkloads: LocalWorkloads
  let nodeInspection: NodeInspection

  /// Failure reasons of local workloads, keyed by `namespace/name`, or `namespace/name/service` for extra services.
  func own() async -> [String: String] {
    var texts = Dictionary(uniqueKeysWithValues: await explained().map { ("\($0.key)", $0.text) })
    for (key, errors) in await localWorkloads.failedServiceChecks {
      for (check, error) in errors {
        texts["\(key)/\(check.service)"] =
          "its check for \(check.service) (GET \(check.path) at port \(check.port)) fails: \(error)"
      }
    }
    return texts
  }

  /// For `status`: the workloads that have not been healthy yet.
  func notes() async -> [String] {
    await explained().filter(\.deservesNote).map { "workload \($0.key) is starting: \($0.text)" }
  }

  /// Fetches the failure reasons of unhealthy workloads from their nodes, skipping nodes that respond slowly.
  ///
  /// - Parameter service: a service for which some of the workloads fail a separate check. Those failures are then reported too.
  func addingReasons(to workloads: [WorkloadInfo], in service: String? = nil) async -> [WorkloadInfo] {
    let failing = Set(workloads.filter { service != nil || $0.health == "starting" || $0.health == "unhealthy" }.map(\.node))
    let asked = cluster.view.aliveNodes.filter { failing.contains($0.string) }
    let replies = await askAll(asked) { name in
      name == cluster.local.name ? await own() : try? await nodeInspection.healthFailures(on: name)
    }
    var reasons: [String: [String: String]] = [:]
    for reply in replies { reasons[reply.key.string] = reply.value }
    return workloads.map { workload in
      var workload = workload
      let key = "\(workload.namespace)/\(workload.name)"
      let known = reasons[workload.node] ?? [:]
      workload.reason = known[key] ?? service.flatMap { known["\(key)/\($0)"] }
      return workload
    }
  }

  /// The failed checks of local workloads, in words. `deservesNote` says whether `status` lists the workload as starting.
  private func explained() async -> [(key: WorkloadKey, deservesNote: Bool, text: String)] {
    let failed = await localWorkloads.failedChecks
    guard !failed.isEmpty else { return [] }
    let listening = ListeningSockets.ofThisHost.addresses
    // A Compose worker may share the server's image, and so expose a port it never opens. `top` reports calls to it.
    let ofProjects = await Set(localWorkloads.registrations.filter(\.healthCheck.triesAllPorts).map(\.key))
    return failed.sorted { $0.key < $1.key }.map { key, check in
      let isOfProject = ofProjects.contains(key)
      return (key, check.isFirst && !isOfProject, check.words(listening: listening, isOfProject: isOfProject))
    }
  }
}

extension FailedCheck {
  /// - Parameter listening: the addresses at which programs of this host listen.
  func words(listening: Set<SocketAddress>, isOfProject: Bool = false) -> String {
    if isReported { return error }
    let address = address.map { own in
      own.ip.flatMap(PrivateNetworks.at).map { .ip($0.application, port: own.port ?? 0) } ?? own
    }
    let asked: String
    let option: String
    switch (method, address) {
    case (.command, _), (_, nil): return "its health check fails: \(error)" + (isFirst ? "; check --health-exec" : "")
    case (.http(let path), let address?):
      asked = "GET http://\(address)\(path)"
      option = "--health-path, --port"
    case (.grpc, let address?):
      asked = "gRPC at \(address)"
      option = "--health-grpc, --port"
    case (.tcp, let address?), (.listening, let address?):
      asked = "TCP at \(address)"
      option = "--port"
    }
    let failure = "its health check (\(asked)) fails: \(error)"
    guard isFirst else { return failure }
    guard let other = otherAddress(among: listening), let ip = other.ip else {
      guard !isOfProject else { return "\(failure); that is harmless if it only makes calls" }
      return "\(failure); unless the application is still starting, check \(option) and --address"
    }
    return "\(failure); a program listens on \(other): if that is the application, use --address \(ip)"
  }

  /// Another address at which the port is listening, preferring loopback.
  private func otherAddress(among listening: Set<SocketAddress>) -> SocketAddress? {
    guard !isInOwnNetwork, let address else { return nil }
    let open = listening.filter { $0.port == address.port }
    guard !open.contains(address), !open.contains(where: { $0.ip?.isUnspecified == true }) else { return nil }
    func rank(_ address: SocketAddress) -> (Int, String) { (address.ip?.isLoopback == true ? 0 : 1, "\(address)") }
    return open.min { rank($0) < rank($1) }
  }
}
