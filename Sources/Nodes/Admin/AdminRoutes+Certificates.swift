import Cluster
import Networking
import Primitives

extension AdminRoutes {
  func certificates() async -> [CertificateInfo] {
    let now = node.parts.clock.seconds
    return await node.certificates.map { held in
      let certificate = held.certificate
      return CertificateInfo(
        name: held.name, kind: held.kind.rawValue, issuer: certificate.issuer, serial: hexString(certificate.serial),
        notBefore: Self.time(seconds: certificate.notBefore), notAfter: Self.time(seconds: certificate.notAfter),
        state: held.state(at: now).rawValue, note: held.note(at: now))
    }
  }
}
