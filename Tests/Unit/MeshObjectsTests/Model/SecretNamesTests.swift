import Testing

@testable import MeshObjects

/// A dry run leaves out the Secrets of other hosts, and so has to know each Secret that one of its own objects reads.
@Suite struct SecretNamesTests {
  private static let gatewayAPI = "gateway.networking.k8s.io/v1"
  private static let secret = "{group: '', kind: Secret, name: shared}"
  private static let listener = "gatewayClassName: istio, listeners: [{name: a, port: 80, protocol: HTTP}]"

  @Test(arguments: [
    (gatewayAPI, "Gateway", "\(listener), tls: {backend: {clientCertificateRef: \(secret)}}"),
    (gatewayAPI, "Gateway", "\(listener), tls: {frontend: {default: {validation: {caCertificateRefs: [\(secret)]}}}}"),
    (
      gatewayAPI, "BackendTLSPolicy",
      "targetRefs: [{group: '', kind: Service, name: a}], validation: {hostname: a.test, caCertificateRefs: [\(secret)]}"
    ),
    (
      "networking.k8s.io/v1", "Ingress", "tls: [{secretName: shared}], defaultBackend: {service: {name: a, port: {number: 80}}}"
    ),
    ("extensions.istio.io/v1alpha1", "WasmPlugin", "url: 'oci://registry.test/a', imagePullSecret: shared"),
    ("networking.istio.io/v1", "DestinationRule", "host: a.test, trafficPolicy: {tls: {mode: MUTUAL, credentialName: shared}}"),
  ])
  func `an object names each Secret that it reads`(version: String, kind: String, spec: String) throws {
    let changes = Fixture.changeSet("{apiVersion: \(version), kind: \(kind), metadata: {name: a}, spec: {\(spec)}}")
    let object = try #require(changes.objects.first, "\(changes.findings)")
    #expect(object.secretNames.contains("shared"))
  }
}
