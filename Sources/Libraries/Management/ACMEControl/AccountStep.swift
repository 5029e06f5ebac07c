import ACME
import Cluster
import FeatureSupport
import MeshActors
import MeshObjects

/// Creates or registers an ACME account key. A new key is committed before it is registered, so two nodes get the same account.
struct AccountStep: Sendable {
  let issuer: CertificatePlan.Issuer
  let ledger: CertificateRecords
  let client: Result<AuthorityClient, any Error>
  let node: OrderingNode

  func run() async -> Bool {
    guard let account = issuer.spec.acme, let reference = account.key else { return false }
    let secrets = IssuedSecrets(control: ledger.control, seal: node.cluster.secrets)
    var registration = ledger.registration(of: issuer.key)
    do {
      if account.generatesKey, ledger.version(of: issuer.secret(reference)) == 0 {
        guard let refusal = await node.write([:], secrets.newAccountKey(reference, of: issuer), over: ledger.control) else {
          return true
        }
        throw ACMEProblem("the Secret of privateKeySecretRef is refused: \(refusal)")
      }
      let client = try client.get()
      let url = try await register(account, by: client, secrets)
      registration.register(url, thumbprint: client.thumbprint, for: ledger.request(of: issuer))
    } catch {
      guard !Task.isCancelled else { return true }
      let problem = ACMEProblem(error)
      if problem.text != registration.problem { node.tell(.bad("\(issuer.key) has no account: \(problem.text)")) }
      registration.fail(
        problem, for: ledger.request(of: issuer), certificateVersion: ledger.certificateVersion(of: issuer.key),
        at: node.clock.seconds)
    }
    await node.write([CertificateRecords.accounts.key(issuer.key): registration.record], over: ledger.control)
    return true
  }

  /// An existing account no longer needs its external account binding, so the binding's Secret may be gone.
  private func register(_ account: CertManager.Account, by client: AuthorityClient, _ secrets: IssuedSecrets) async throws
    -> String
  {
    var binding: (id: String, key: [UInt8])?
    var bindingError: (any Error)?
    if let written = account.binding, let reference = written.key {
      do { binding = (written.keyID, try secrets.encodedKey(reference, of: issuer)) } catch { bindingError = error }
    }
    let onlyExisting: Bool = bindingError != nil
    if let url = try await client.register(email: account.email, binding: binding, onlyExisting: onlyExisting) { return url }
    throw bindingError ?? ACMEProblem("the authority needs an externalAccountBinding: get its keyID and key from the provider")
  }
}
