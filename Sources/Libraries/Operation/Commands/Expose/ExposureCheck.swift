import AdminProtocol
import Glibc
import MeshObjects
import Networking
import Primitives

/// Finds out whether an exposed host works, by a request through each of its gateways.
struct ExposureCheck {
  struct Verdict: Encodable {
    let url: String
    /// The step that has failed, at each node; empty where the requests have passed.
    var failures: [String] = []
    var passed: Bool = false
    /// The application's status code, if it is 4xx.
    var status: Int?
    var warnings: [String] = []
  }

  /// Allows time for endpoints, the gateway's address and a new login's cookie key to become available.
  private static let timeout: Duration = .seconds(10)
  private static let pause: Duration = .milliseconds(500)
  private static let callTime: Duration = .seconds(35)

  let client: AdminClient
  let host: String
  let exposure: Exposure

  private var gateway: String { "\(exposure.namespace)/\(Exposure.name(of: host))" }

  private func url(of host: String) -> String {
    "https://\(host)\(exposure.securePort == 443 ? "" : ":\(exposure.securePort)")\(exposure.path ?? "")"
  }

  /// The ports that a gateway cannot open. There is no point in waiting for a certificate order on them.
  func closedPorts() -> [String] {
    let answer = try? client.call(
      AdminAPI.probeGateway, GatewayProbeRequest(gateway: gateway, url: nil), timeout: Self.callTime)
    return failures(of: answer?.results ?? [])
  }

  func verdict(among objects: [MeshObject]) async throws -> Verdict {
    var verdict = Verdict(url: url(of: host), failures: try misdirections(among: objects))
    guard verdict.failures.isEmpty else { return verdict }
    let request = GatewayProbeRequest(gateway: gateway, url: url(of: host.replacing("*", with: "any")), node: exposure.node)
    let deadline = ContinuousClock.now + Self.timeout
    while true {
      let answer = try client.call(AdminAPI.probeGateway, request, timeout: Self.callTime)
      verdict.failures = failures(of: answer.results)
      verdict.status = answer.results.compactMap(\.status).first
      verdict.warnings = answer.missing.map { "the gateway of \($0.name) was not tried: \($0.problem)" }
      let isServed = answer.results.contains(where: \.serves)
      verdict.passed = isServed && verdict.failures.isEmpty
      if !isServed, verdict.failures.isEmpty, answer.missing.isEmpty {
        verdict.failures = ["no gateway has an HTTPS listener for it; see: mesh-node analyze"]
      }
      if verdict.failures.isEmpty || ContinuousClock.now >= deadline { return verdict }
      try await Task.sleep(for: Self.pause)
    }
  }

  private func failures(of results: [GatewayProbeResult]) -> [String] {
    let target = exposure.kind == .service ? exposure.service : AddressForm.hostPort(exposure.service, exposure.port)
    return results.compactMap { result in
      guard let step = result.failedStep, let reason = result.reason else { return nil }
      switch step {
      case .heldPort:
        return "on \(result.node), \(reason); to hand the port over there, stop that program (systemctl stop nginx), "
          + "and then run: mesh-node node reload"
      case .backend:
        return "the gateway of \(result.node) cannot call \(target): \(reason)"
          + remedy(admitting: result.unallowedCaller)
      case .listener, .address, .gateway: return "on \(result.node), \(reason)"
      }
    }
  }

  private func remedy(admitting caller: String?) -> String {
    guard let caller, exposure.kind == .service else { return "" }
    let namespace = exposure.namespace == "default" ? "" : " -n \(exposure.namespace)"
    return "; to admit it: mesh-node policy allow \(caller) \(exposure.service)\(namespace)"
  }

  /// Finds names that resolve to an address of this cluster that does not serve them. Outside addresses may be NAT or a CDN.
  private func misdirections(among objects: [MeshObject]) throws -> [String] {
    let exposed = ExposedHost.all(among: objects).filter { $0.host == host && $0.namespace == exposure.namespace }
    let servedAt = exposed.flatMap(\.addresses)
    var resolvedInCluster = ExposedHost.gatewayVIPs(in: Self.addresses(of: host), among: objects)
    // A Gateway that names no address is served at the gateways' own addresses, so those are wrong only if it names some.
    if !servedAt.isEmpty {
      let gatewayAddresses = try client.call(AdminAPI.gateways).flatMap(\.addresses)
      resolvedInCluster += Self.addresses(of: host).filter(gatewayAddresses.contains)
    }
    return try otherGateways()
      + resolvedInCluster.filter { !servedAt.map(AddressForm.canonical).contains($0) }.map {
        "its name has the address \($0), where it is not served; correct the DNS record, or run expose with --address \($0)"
      }
  }

  /// Finds the addresses of the name at which another node's gateway would get the requests for this host's loopback.
  private func otherGateways() throws -> [String] {
    guard let node = exposure.node else { return [] }
    let others: [String] = try client.call(AdminAPI.gateways).filter { $0.node != node }.flatMap(\.addresses)
    return Self.addresses(of: host).filter(others.contains).map {
      "its name has the address \($0), whose gateway cannot call the loopback of \(node); "
        + "correct the DNS record, or attach the program as a service and expose that"
    }
  }

  /// Resolves the name with this host's resolver.
  static func addresses(of name: String) -> [String] {
    ((try? IPAddress.lookUp(name.replacing("*", with: "any"))) ?? []).map { AddressForm.canonical("\($0)") }
  }
}
