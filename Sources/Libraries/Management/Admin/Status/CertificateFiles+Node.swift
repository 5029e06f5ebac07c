import AdminProtocol
import Cluster
import MeshActors
import MeshObjects

extension CertificateFiles {
  /// - Parameter name: `namespace/name` of the Certificate.
  init(of name: String, in cluster: ClusterRuntime) throws(AdminFailure) {
    let control = cluster.view.control
    guard
      let certificate = CertificateRecords(control).plan.certificates.first(where: {
        "\($0.key.namespace)/\($0.key.name)" == name
      })
    else { throw AdminFailure(code: .notFound, message: "there is no Certificate \(name.prefix(80))") }
    guard let files = IssuedSecrets(control: control, seal: cluster.secrets).files(of: certificate.value) else {
      let reason: String = cluster.isWorker ? "a worker node is not given its key" : "it is not issued yet"
      throw AdminFailure(code: .unavailable, message: "the certificate \(name) cannot be read: \(reason)")
    }
    self.init(chain: String(decoding: files.chain, as: UTF8.self), key: String(decoding: files.key, as: UTF8.self))
  }
}
