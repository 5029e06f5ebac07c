import MeshObjects
import Primitives
import SnapshotModel

extension GatewayAPI {
  /// TLS towards Services and ServiceEntries by their BackendTLSPolicies.
  struct BackendTLSTable {
    private var byPort: [String: UpstreamTLS] = [:]
    /// The client certificates that Gateways present to backends.
    private let certificates: [ObjectKey: BackendCertificate]

    init(_ policies: [BackendPolicy], _ certificates: [ObjectKey: BackendCertificate] = [:], domain: String) {
      self.certificates = certificates
      for policy in policies where policy.accepted.reason != "Conflicted" {
        for target in policy.targets {
          let key = "\(target.service).svc.\(domain)/\(target.portName ?? "")"
          if byPort[key] == nil { byPort[key] = policy.tls }
        }
        for target in policy.entryTargets {
          let key = "\(target.host)/\(policy.key.namespace)/\(target.portName ?? "")"
          if byPort[key] == nil { byPort[key] = policy.tls }
        }
      }
    }

    /// Returns the TLS settings from the BackendTLSPolicy for the named port, or else from that for the whole Service.
    ///
    /// - Parameter gateway: the calling Gateway. If it has a client certificate, that is presented to the backend.
    func tls(of service: Service, portName: String, by gateway: ObjectKey?) -> UpstreamTLS? {
      if byPort.isEmpty { return nil }
      // ServiceEntries of several namespaces may have one host.
      let host = service.origin == .serviceEntry ? "\(service.host)/\(service.namespace)" : service.host
      let tls = (portName.isEmpty ? nil : byPort["\(host)/\(portName)"]) ?? byPort["\(host)/"]
      guard let gateway, let certificate = certificates[gateway] else { return tls }
      return tls.map(certificate.shown)
    }

    /// The hosts whose TLS settings may differ between the two tables.
    func hosts(differingFrom other: BackendTLSTable) -> Set<String> {
      let keys = Set(byPort.keys).union(other.byPort.keys)
      let differing = certificates.isEmpty && other.certificates.isEmpty ? keys.filter { byPort[$0] != other.byPort[$0] } : keys
      return Set(differing.map { String($0.prefix { $0 != "/" }) })
    }

    /// The Gateways that present their own client certificate when calling this host.
    func gateways(calling host: String) -> [ObjectKey] {
      if certificates.isEmpty || !byPort.keys.contains(where: { $0.hasPrefix("\(host)/") }) { return [] }
      return certificates.keys.sorted()
    }
  }
}
