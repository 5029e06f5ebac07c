import AdminProtocol
import Cluster
import Networking
import Primitives

extension WorkloadCredentials {
  private static let bytesPerLine = 48

  init(_ identity: WorkloadIdentity, authorities: [Certificate]) {
    let der = identity.key.pkcs8
    let lines = stride(from: 0, to: der.count, by: Self.bytesPerLine).map { start -> String in
      Base64.encode(Array(der[start...].prefix(Self.bytesPerLine)))
    }
    let key = "-----BEGIN PRIVATE KEY-----\n\(lines.joined(separator: "\n"))\n-----END PRIVATE KEY-----\n"
    self.init(chain: identity.chain.flatMap(\.pem).decoded, key: key, authorities: authorities.flatMap(\.pem).decoded)
  }
}
