import Primitives
import SnapshotModel

/// Refuses settings by which workloads would trust more certificates than their author means. Stored ones stay in force.
enum TrustRules {
  private static let operatorCA = ObjectKey(kind: .secret, namespace: "istio-system", name: "cacerts")
  private static let unchecked: String =
    "certificates of workloads are not checked against revocation lists; remove the list, and replace a CA that you distrust"

  static func check(_ object: MeshObject, into report: inout Report) {
    if object.key == operatorCA, case .secret(let secret) = object.spec, secret.data["ca-crl.pem"]?.isEmpty == false {
      report.errorSparingStored(.root / "data" / "ca-crl.pem", unchecked)
    }
    for (index, authority) in (MeshConfiguration.of(object)?.caCertificates ?? []).enumerated() {
      let path: FieldPath = (.root / "data" / MeshConfiguration.dataKey / "caCertificates")[index]
      switch authority.source {
      case .pem(let pem) where !PEMText(Array(pem.utf8)).text(of: .revocationList).isEmpty:
        report.errorSparingStored(path / "pem", unchecked)
      case .bundle where authority.trustDomains.isEmpty:
        report.errorSparingStored(
          path / "spiffeBundleUrl",
          "this bundle's CAs could sign any identity of the mesh; add trustDomains with the domains that they may sign for")
      case .pem, .bundle: break
      }
    }
  }
}
