import ACME
import Cluster
import Consensus
import FeatureSupport
import MeshActors
import MeshObjects
import Networking
import Primitives

/// Writes, checks and deletes the TXT value of one DNS-01 challenge.
struct DNSSolver: Sendable {
  private let challenge: Issuance.Challenge
  private let settings: CertManager.DNS
  private let issuer: CertificatePlan.Issuer
  private let node: OrderingNode
  private var zones: ZoneLookup

  /// Nil when the issuer no longer has that solver.
  init?(_ challenge: Issuance.Challenge, of issuer: CertificatePlan.Issuer, _ secrets: IssuedSecrets, on node: OrderingNode)
    throws
  {
    guard let solver = issuer.spec.acme?.solvers.dropFirst(challenge.solver).first, case .dns(let settings) = solver.method
    else { return nil }
    self.challenge = challenge
    self.settings = settings
    self.issuer = issuer
    self.node = node
    zones = ZoneLookup(issuer: issuer.key, node: node, resolvers: settings.resolvers)
    guard case .update(let update) = settings.provider else { return }
    zones.primary = update.server
    guard let keyName = update.keyName, let reference = update.secret else { return }
    let digest = String(update.algorithm.rawValue.dropFirst(4))
    zones.key = ZoneLookup.Key(
      name: keyName, algorithm: update.algorithm == .md5 ? "hmac-md5.sig-alg.reg.int" : "hmac-\(digest.lowercased())",
      digest: digest, secret: try secrets.encodedKey(reference, of: issuer))
  }

  private var value: String { Base64.encode(SHA256.hash(Array(challenge.proof.utf8)), .url) }
  private var domain: String { challenge.name.hasPrefix("*.") ? String(challenge.name.dropFirst(2)) : challenge.name }

  func change(adding adds: Bool) async throws {
    try await withRecordName(followingAliases: settings.followsAliases) { name in
      let zone = try await zones.zone(of: name)
      switch settings.provider {
      case .update: try await update(name, in: zone, adds: adds)
      case .hook(let hook, let config): try await run(hook, config, name, zone, adds: adds)
      case .unsupported(let reason): throw ACMEProblem(reason)
      }
    }
  }

  /// Names the authoritative server that lacks the TXT value; nil if all have it.
  func lack() async throws -> String? {
    try await withRecordName(followingAliases: true) { name in
      try await zones.server(lacking: [.text], of: name, value: value).map {
        "\($0) does not have the TXT value of \(name) yet"
      }
    }
  }

  // MARK: Providers

  private func update(_ name: String, in zone: String, adds: Bool) async throws {
    guard let server = zones.primary else { throw ACMEProblem("the nameserver of rfc2136 is not HOST or HOST:PORT") }
    let message = try DNSRequest.update(
      name, in: zone, text: value, adds: adds, id: .random(in: .min ... .max), signer: zones.key?.signer, at: node.clock.seconds
    )
    if let refusal = try await zones.exchange(message, with: server).refusal {
      throw ACMEProblem("\(server) refuses the update of \(zone): \(refusal)")
    }
  }

  /// Runs the DNS hook program, which receives cert-manager's ChallengeRequest as input.
  private func run(_ hook: String, _ config: [UInt8]?, _ name: String, _ zone: String, adds: Bool) async throws {
    guard let program = node.hooks[hook], !node.cluster.view.control.rights.teamNames.contains(issuer.key.namespace) else {
      throw ACMEProblem(
        "the cluster file of \(node.cluster.local.name) has no '\(hook)' in dnsHooks: add it on every control node")
    }
    var request = [
      "uid": hexString(SHA256.hash(Array(challenge.url.utf8)).prefix(16)), "action": adds ? "Present" : "CleanUp",
      "type": ChallengeKind.dns.rawValue, "dnsName": domain, "key": value, "resourceNamespace": issuer.secretNamespace,
      "resolvedFQDN": "\(name).", "resolvedZone": "\(zone).",
    ].mapValues(JSONValue.string)
    request["config"] = config.flatMap { try? JSONValue(parsing: $0, limits: ACMELimits.answer) }
    // The command's only channel is its output socket, so `cat` pipes the input from that socket to the hook.
    let verdict = await CommandProbe.run(
      ["/bin/sh", "-c", "cat <&2 | \"$0\"", program], input: JSONValue.object(request).text + [ASCII.newline],
      limit: OrderLimits.hookTime,
      on: node.loop)
    if case .unhealthy(let reason) = verdict { throw ACMEProblem("the hook \(hook) has failed: \(reason)") }
  }

  // MARK: Aliases

  /// Calls `body` with the TXT record's name. If a CNAME was followed, errors mention it.
  private func withRecordName<Value>(followingAliases: Bool, _ body: (String) async throws -> Value) async throws -> Value {
    let challengeName = "_acme-challenge.\(domain)"
    var name = challengeName
    var followed = 0
    do {
      while followingAliases, let target = try await zones.alias(of: name) {
        // A wildcard CNAME is not a delegation: the TXT record overrides it. An explicit CNAME to the same target looks the same.
        if followed == 0, (try? await zones.alias(of: "*.\(domain)")) == target { break }
        guard followed < OrderLimits.aliasesMax else { throw ACMEProblem("more than \(OrderLimits.aliasesMax) CNAMEs follow") }
        name = target
        followed += 1
      }
      return try await body(name)
    } catch let problem as ACMEProblem where followed > 0 {
      throw ACMEProblem("the CNAME of \(challengeName) leads to \(name): \(problem.text)", isTransient: problem.isTransient)
    }
  }
}
