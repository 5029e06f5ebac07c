import ACME
import Cluster
import Consensus
import MeshActors
import MeshObjects

/// Gives an issuer its key, or registers that key. The key is in the log first, so two nodes that register it get one account.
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
      let binding = try account.binding.flatMap { binding in
        try binding.key.map { (id: binding.keyID, key: try secrets.encodedKey($0, of: issuer)) }
      }
      let url = try await client.register(email: account.email, binding: binding)
      registration.register(url, thumbprint: client.thumbprint, for: ledger.request(of: issuer))
    } catch {
      guard !Task.isCancelled else { return true }
      let problem = ACMEProblem(error)
      if problem.text != registration.problem { node.tell(.bad("\(issuer.key) has no account: \(problem.text)")) }
      registration.fail(problem, for: ledger.request(of: issuer), at: node.clock.seconds)
    }
    await node.write([CertificateRecords.accounts.key(issuer.key): registration.record], over: ledger.control)
    return true
  }
}
