import Admin
import Networking
import Primitives
import Proxy
import SnapshotModel

/// Lists the certificates of a node's gateways. Every scrape asks for them, so they are parsed only once.
struct GatewayCertificates {
  private var parsed: [[UInt8]: [Certificate]] = [:]

  /// The certificates that servers of Gateways show, and the CAs by which they verify clients. Files that cannot be read are
  /// among the proxy's `tlsProblems`.
  mutating func held(by listeners: [GatewayListener], files: TLSFiles) -> [HeldCertificate] {
    var used: [[UInt8]: [Certificate]] = [:]
    defer { parsed = used }
    func parse(_ pem: [UInt8]) -> [Certificate] {
      let certificates = parsed[pem] ?? (try? Certificate.parse(pem: pem)) ?? []
      used[pem] = certificates
      return certificates
    }
    return listeners.flatMap { listener -> [HeldCertificate] in
      guard let tls = listener.role.terminated else { return [] }
      let shown = tls.sources.flatMap { source -> [HeldCertificate] in
        switch source {
        case .material(let chain, _): held(parse(chain), by: listener, Self.newSecret)
        case .files(let path, _): held(parse((try? files.pem(path)) ?? []), by: listener, "replace \(path) before")
        case .workload, .missing: []
        }
      }
      let clientCAs: (certificates: [Certificate], remedy: String) =
        switch tls.authorities {
        case .material(let pem): (parse(pem), Self.newSecret)
        case .file(let path): (parse((try? files.pem(path)) ?? []), "replace \(path) before")
        case nil: ([], "")
        }
      return shown
        + clientCAs.certificates.prefix(AdminLimits.clientAuthoritiesShownMax).map {
          HeldCertificate(name: listener.server, kind: .clientAuthority, certificate: $0, remedy: clientCAs.remedy)
        }
    }
  }

  private static let newSecret = "clients refuse it then; apply a new Secret"

  /// Returns the chain's leaf, and each other certificate that expires before the leaf and so ends the chain earlier.
  private func held(_ chain: [Certificate], by listener: GatewayListener, _ remedy: String) -> [HeldCertificate] {
    guard let leaf = chain.first else { return [] }
    return ([leaf] + chain.dropFirst().filter { $0.notAfter < leaf.notAfter }).map {
      HeldCertificate(name: listener.server, kind: .gateway, certificate: $0, remedy: remedy)
    }
  }
}
