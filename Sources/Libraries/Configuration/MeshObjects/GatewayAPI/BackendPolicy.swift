import Primitives
import SnapshotModel

extension GatewayAPI {
  /// A BackendTLSPolicy with its references followed.
  package struct BackendPolicy: Sendable {
    package let key: ObjectKey
    package var accepted = Condition.accepted
    package var resolved = Condition.resolved
    /// The targeted Services as `name.namespace`, each with the name of a port, or nil for all ports.
    package let targets: [(service: String, portName: String?)]
    /// The targeted ServiceEntry hosts, each with an optional port name. They are in the policy's namespace.
    package let entryTargets: [(host: String, portName: String?)]
    package let tls: UpstreamTLS

    /// Resolves the BackendTLSPolicies among `objects`, which must be oldest first. Of policies with the same target, the first wins.
    static func resolve(_ objects: [StoredObject], _ references: ReferenceTable) -> [BackendPolicy] {
      // The targets of the policies so far, as `kind/namespace/name/section`.
      var claimed: Set<String> = []
      return objects.compactMap { stored in
        guard case .backendTLSPolicy(let written) = stored.object.spec else { return nil }
        let targets = written.targets.filter { $0.group.isEmpty && $0.kind == "Service" }
        let entries = written.targets.filter(\.isServiceEntry)
        let names = (targets + entries).map { "\($0.kind)/\(stored.key.namespace)/\($0.name)/\($0.sectionName ?? "")" }
        let entryTargets = entries.flatMap { target -> [(host: String, portName: String?)] in
          let key = ObjectKey(kind: .serviceEntry, namespace: stored.key.namespace, name: target.name)
          guard case .serviceEntry(let entry)? = objects.first(where: { $0.key == key })?.object.spec else { return [] }
          return entry.hosts.map { ($0.lowercased(), target.sectionName) }
        }
        var authorities: [UInt8] = []
        var problem: ReferenceProblem?
        for reference in written.authorities {
          do throws(ReferenceProblem) {
            authorities += try references.authorities(reference, kind: "BackendTLSPolicy", from: stored.key.namespace)
          } catch { problem = error }
        }
        let isUsable = written.usesSystemAuthorities || !authorities.isEmpty
        let alternatives = written.alternativeNames.isEmpty ? [written.hostname] : written.alternativeNames
        let caCertificates: String? =
          if isUsable {
            authorities.isEmpty ? nil : PEMText(authorities).inline
          } else {
            // Without any CA, nothing can be verified, so every connection fails.
            "authorities of BackendTLSPolicy \(stored.key.namespace)/\(stored.key.name)"
          }
        var policy = BackendPolicy(
          key: stored.key,
          targets: targets.map { ("\($0.name).\(stored.key.namespace)", $0.sectionName) }, entryTargets: entryTargets,
          tls: .simple(
            serverName: written.hostname, subjectAltNames: alternatives, caCertificates: caCertificates,
            insecureSkipVerify: false))
        if let problem {
          let reason =
            problem.reason == "RefNotPermitted" || problem.reason == "InvalidKind" ? problem.reason : "InvalidCACertificateRef"
          policy.resolved = Condition("ResolvedRefs", false, reason, problem.message)
          if !isUsable {
            policy.accepted = Condition("Accepted", false, "NoValidCACertificate", "no authority can be read")
          }
        }
        if names.contains(where: { claimed.contains($0) }) {
          policy.accepted = Condition("Accepted", false, "Conflicted", "an older policy has the same target")
        } else {
          claimed.formUnion(names)
        }
        return policy
      }
    }
  }

  /// The client certificate that a Gateway presents to backends with a BackendTLSPolicy (`tls.backend.clientCertificateRef`).
  package struct BackendCertificate: Sendable {
    package var resolved = Condition.resolved
    /// PEM, or a nonexistent file name so that connections fail instead of omitting the client certificate.
    private let chain: String
    private let key: String

    /// Returns nil if the Gateway configures no client certificate.
    init?(_ gateway: Gateway, _ name: ObjectKey, _ references: ReferenceTable) {
      guard let reference = gateway.backendCertificate else { return nil }
      var secret: Secret?
      do throws(ReferenceProblem) {
        secret = try references.certificate(reference, from: name.namespace, invalid: "InvalidClientCertificateRef")
      } catch {
        resolved = Condition("ResolvedRefs", false, error.reason, error.message)
      }
      let nothing = "client certificate of Gateway \(name.namespace)/\(name.name)"
      chain = secret?.certificateChain.map { PEMText($0).inline } ?? nothing
      key = secret?.privateKey.map { PEMText($0).inline } ?? nothing
    }

    /// Returns the TLS settings with this client certificate.
    package func shown(in tls: UpstreamTLS) -> UpstreamTLS {
      guard case .simple(let serverName, let names, let authorities, let isInsecure, let revocations) = tls else { return tls }
      return .mutual(
        serverName: serverName, subjectAltNames: names, caCertificates: authorities, clientCertificate: chain, privateKey: key,
        insecureSkipVerify: isInsecure, revocations: revocations)
    }
  }
}
