import SnapshotModel
import Testing

@testable import EnvoyAPI

struct EnvoyTLSTests {
  @Test func `the bundle of the system is one that the host has`() {
    let fedora = "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"
    #expect(EnvoyTLS.systemBundle { $0 == fedora } == fedora)
    #expect(EnvoyTLS.systemBundle { _ in true } == "/etc/ssl/certs/ca-certificates.crt")
  }

  @Test func `a value that Windows has saved reaches Envoy as plain PEM`() {
    let plain = "-----BEGIN CERTIFICATE-----\nQUFB\n-----END CERTIFICATE-----\n"
    let units: [UInt8] = plain.replacing("\n", with: "\r\n").utf8.flatMap { [$0, 0] }
    #expect(V3.DataSource(pem: [0xFF, 0xFE] + units).inlineString == plain)
  }
}
