import Primitives
import SnapshotModel

/// Joins SecurityPolicies with the values of their Secrets. Policies that name the same Secrets share what is parsed.
final class LoginSecrets {
  private var secrets: [ObjectKey: Secret] = [:]
  private var grants: [(namespace: String, grant: GatewayAPI.ReferenceGrant)] = []
  private var files: [ObjectKey: PasswordFile] = [:]
  private var apiKeysBySecrets: [[ObjectKey]: [String: [UInt8]]] = [:]

  init(_ objects: [StoredObject]) {
    for stored in objects {
      if case .secret(let secret) = stored.object.spec { secrets[stored.key] = secret }
      if case .referenceGrant(let grant) = stored.object.spec { grants.append((stored.key.namespace, grant)) }
    }
  }

  /// Whether policies of `namespace` may read the Secret: it lies in that namespace, or a ReferenceGrant allows it.
  func permits(_ secret: ObjectKey, to namespace: String) -> Bool {
    secret.namespace == namespace
      || grants.contains { place, grant in
        place == secret.namespace
          && grant.from.contains { $0.group == LoginPolicy.group && $0.kind == "SecurityPolicy" && $0.namespace == namespace }
          && grant.to.contains { $0.group.isEmpty && $0.kind == "Secret" && ($0.name == nil || $0.name == secret.name) }
      }
  }

  /// Returns the policy's login, with the values of its Secrets filled in.
  ///
  /// - Parameter warnings: receives the problems that lock out only single users, such as an unusable password line.
  func login(of policy: LoginPolicy, _ stored: StoredObject, warnings: inout [String]) -> Login {
    let namespace: String = stored.key.namespace
    var login = Login(policy: "\(namespace)/\(stored.key.name)", created: stored.created)
    login.oidc = policy.oidc?.settings
    login.passwords = policy.basicAuth?.settings
    login.apiKeys = policy.apiKeyAuth?.settings
    do throws(Unusable) {
      if let name = policy.oidc?.clientID { login.oidc?.clientID = try text("client-id", of: name, namespace) }
      if let name = policy.oidc?.clientSecret { login.oidc?.clientSecret = try text("client-secret", of: name, namespace) }
      if let name = policy.basicAuth?.users { login.passwords?.hashes = try users(of: name, namespace, &warnings) }
      if let names = policy.apiKeyAuth?.credentials { login.apiKeys?.keys = try clients(of: names, namespace) }
    } catch { login.problem = error.reason }
    return login
  }

  private struct Unusable: Error { let reason: String }

  private func values(of name: LoginPolicy.SecretName, _ namespace: String) throws(Unusable) -> [String: [UInt8]] {
    let key: ObjectKey = name.key(seenFrom: namespace)
    guard permits(key, to: namespace) else {
      throw Unusable(reason: "no ReferenceGrant in \(key.namespace) lets it read the \(key); add one")
    }
    guard let secret = secrets[key] else { throw Unusable(reason: "the \(key) does not exist; apply it") }
    guard !secret.isSealed else { throw Unusable(reason: "this node has not been given the values of the \(key)") }
    return secret.data
  }

  private func value(_ field: String, of name: LoginPolicy.SecretName, _ namespace: String) throws(Unusable) -> [UInt8] {
    guard let bytes = try values(of: name, namespace)[field], !bytes[...].withoutBlanksAround.isEmpty else {
      throw Unusable(reason: "the \(name.key(seenFrom: namespace)) has no value for the key \(field); add it")
    }
    return bytes
  }

  private static func trimmedText(_ bytes: [UInt8]) -> [UInt8] {
    Array(((try? SavedText.utf8(bytes)) ?? bytes)[...].withoutBlanksAround)
  }

  private func text(_ field: String, of name: LoginPolicy.SecretName, _ namespace: String) throws(Unusable) -> String {
    String(decoding: Self.trimmedText(try value(field, of: name, namespace)), as: UTF8.self)
  }

  private func users(
    of name: LoginPolicy.SecretName, _ namespace: String, _ warnings: inout [String]
  ) throws(Unusable) -> [String: String] {
    let bytes: [UInt8] = try value(".htpasswd", of: name, namespace)
    let file: PasswordFile = files[name.key(seenFrom: namespace)] ?? PasswordFile(bytes)
    files[name.key(seenFrom: namespace)] = file
    let place: String = ".htpasswd of the \(name.key(seenFrom: namespace))"
    let advice: String = "write it with htpasswd -B, at a cost up to \(LoginPolicyLimits.bcryptCostMax)"
    guard !file.hashes.isEmpty else {
      throw Unusable(reason: "\(place) has no user with a hash that can be checked; \(advice)")
    }
    warnings += file.unusableLines.prefix(LoginPolicyLimits.itemsMax).map { "line \($0) of \(place) lets nobody in; \(advice)" }
    return file.hashes
  }

  /// Returns the API key of each client. If several Secrets name the same client, the first one wins.
  private func clients(of names: [LoginPolicy.SecretName], _ namespace: String) throws(Unusable) -> [String: [UInt8]] {
    let sources: [ObjectKey] = names.map { $0.key(seenFrom: namespace) }.removingRepeats()
    if let cached = apiKeysBySecrets[sources], sources.allSatisfy({ permits($0, to: namespace) }) { return cached }
    var keys: [String: [UInt8]] = [:]
    var clientsByKey: [[UInt8]: String] = [:]
    for name in names.removingRepeats() {
      for (client, written) in try values(of: name, namespace).sorted(by: { $0.key < $1.key }) where keys[client] == nil {
        let key: [UInt8] = Self.trimmedText(written)
        if key.isEmpty { continue }
        if let other = clientsByKey.updateValue(client, forKey: key) {
          throw Unusable(reason: "the clients \(other) and \(client) have the same API key; give each its own")
        }
        keys[client] = key
      }
    }
    guard !keys.isEmpty else {
      throw Unusable(reason: "the Secrets of credentialRefs have no API key; add one for each client")
    }
    apiKeysBySecrets[sources] = keys
    return keys
  }
}
