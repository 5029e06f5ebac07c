import ACME
import Cluster
import Consensus
import HTTPClient
import MeshActors
import MeshObjects
import Networking
import Primitives
import Traffic

/// Writes, checks and deletes the TXT value of one DNS-01 challenge.
struct DNSSolver: Sendable {
  private typealias Server = CertManager.NameServer

  private let challenge: Issuance.Challenge
  private let settings: CertManager.DNS
  private let issuer: CertificatePlan.Issuer
  private let node: OrderingNode

  /// Nil when the issuer no longer has that solver.
  init?(_ challenge: Issuance.Challenge, of issuer: CertificatePlan.Issuer, on node: OrderingNode) {
    guard let solver = issuer.spec.acme?.solvers.dropFirst(challenge.solver).first, case .dns(let settings) = solver.method
    else { return nil }
    (self.challenge, self.settings, self.issuer, self.node) = (challenge, settings, issuer, node)
  }

  private var value: String { Base64.encode(SHA256.hash(Array(challenge.proof.utf8)), .url) }
  private var domain: String { challenge.name.hasPrefix("*.") ? String(challenge.name.dropFirst(2)) : challenge.name }

  func change(adding adds: Bool, _ secrets: IssuedSecrets) async throws {
    try await withRecordName(followingAliases: settings.followsAliases) { name in
      let zone = try await self.zone(of: name)
      switch settings.provider {
      case .update(let update): try await send(update, name, zone, adds: adds, secrets)
      case .hook(let hook, let config): try await run(hook, config, name, zone, adds: adds)
      case .unsupported(let reason): throw ACMEProblem(reason)
      }
    }
  }

  func check() async throws {
    try await withRecordName(followingAliases: true) { name in try await check(at: name) }
  }

  /// Asks each of the zone's own servers: a cache would remember that the value was missing.
  private func check(at name: String) async throws {
    let zone = try await zone(of: name)
    let servers = try await resolve(.nameServer, of: zone).values(.nameServer).prefix(OrderLimits.nameServersMax)
    guard !servers.isEmpty else { throw ACMEProblem("the zone \(zone) has no NS record") }
    for host in servers {
      var known: [String] = []
      for type in [DNSRequest.RecordType.ipv4, .ipv6] { known += (try? await resolve(type, of: host).values(type)) ?? [] }
      let reply = try await ask(.text, of: name, at: (known.isEmpty ? [host] : known).map { Server(host: $0) })
      guard reply.values(.text).contains(value) else { throw ACMEProblem("\(host) does not have the TXT value of \(name) yet") }
    }
  }

  // MARK: Providers

  private func send(
    _ update: CertManager.DynamicUpdate, _ name: String, _ zone: String, adds: Bool, _ secrets: IssuedSecrets
  ) async throws {
    guard let server = update.server else { throw ACMEProblem("the nameserver of rfc2136 is not HOST or HOST:PORT") }
    var signer: DNSRequest.Signer?
    if let keyName = update.keyName, let reference = update.secret {
      let (key, digest) = (try secrets.encodedKey(reference, of: issuer), String(update.algorithm.rawValue.dropFirst(4)))
      let algorithm = update.algorithm == .md5 ? "hmac-md5.sig-alg.reg.int" : "hmac-\(digest.lowercased())"
      signer = DNSRequest.Signer(keyName: keyName, algorithm: algorithm) { namedHMAC(digest, of: $0, key: key) }
    }
    let message = try DNSRequest.update(
      name, in: zone, text: value, adds: adds, id: .random(in: .min ... .max), signer: signer, at: node.clock.seconds)
    if let refusal = try await exchange(message, with: server).refusal {
      throw ACMEProblem("\(server) refuses the update of \(zone): \(refusal)")
    }
  }

  /// The program reads cert-manager's ChallengeRequest.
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
    // A command has only the socket of its output; `cat` makes a pipe of what comes from there.
    let verdict = await CommandProbe.run(
      ["/bin/sh", "-c", "cat <&2 | \"$0\"", program], input: JSONValue.object(request).text + [0x0A],
      limit: OrderLimits.hookTime,
      on: node.loop)
    if case .unhealthy(let reason) = verdict { throw ACMEProblem("the hook \(hook) has failed: \(reason)") }
  }

  // MARK: Questions

  /// Calls `body` with the name that has the TXT value. A problem behind a CNAME names that CNAME.
  private func withRecordName(followingAliases: Bool, _ body: (String) async throws -> Void) async throws {
    let own = "_acme-challenge.\(domain)"
    var name = own
    var followed = 0
    do {
      while followingAliases, let target = try await alias(of: name) {
        // A wildcard's CNAME delegates nothing, and the TXT value takes its place. A record with the same target looks alike.
        if followed == 0, (try? await alias(of: "*.\(domain)")) == target { break }
        guard followed < OrderLimits.aliasesMax else { throw ACMEProblem("more than \(OrderLimits.aliasesMax) CNAMEs follow") }
        (name, followed) = (target, followed + 1)
      }
      try await body(name)
    } catch let problem as ACMEProblem where followed > 0 {
      throw ACMEProblem("the CNAME of \(own) leads to \(name): \(problem.text)", isTransient: problem.isTransient)
    }
  }

  private func alias(of name: String) async throws -> String? {
    try await resolve(.alias, of: name).values(.alias, of: name).first
  }

  /// The nearest name above that has an SOA of its own; one that a CNAME leads to does not count.
  private func zone(of name: String) async throws -> String {
    let labels = name.split(separator: ".")
    for start in labels.indices {
      let candidate = labels[start...].joined(separator: ".")
      if try await !resolve(.zoneStart, of: candidate).values(.zoneStart, of: candidate).isEmpty { return candidate }
    }
    throw ACMEProblem("no zone holds \(name)")
  }

  /// Asks `nameservers`; without them the server of the updates, then this host's resolvers.
  private func resolve(_ type: DNSRequest.RecordType, of name: String) async throws -> DNSReply {
    guard settings.resolvers.isEmpty else { return try await ask(type, of: name, at: settings.resolvers) }
    let file =
      (try? ConfiguredFile.read("/etc/resolv.conf", bytesMax: OrderLimits.resolverFileBytesMax, within: HostRoots())) ?? []
    let ofHost = ResolverConfiguration(String(decoding: file, as: UTF8.self), hostname: "").servers.map { Server(host: $0) }
    guard case .update(let update) = settings.provider, let primary = update.server else {
      return try await ask(type, of: name, at: ofHost, areOfHost: true)
    }
    let reply = try await exchange(DNSRequest.question(type, of: name, id: .random(in: .min ... .max)), with: primary)
    return reply.isConclusive ? reply : try await ask(type, of: name, at: ofHost, areOfHost: true)
  }

  /// The answer of the first server that has one.
  private func ask(_ type: DNSRequest.RecordType, of name: String, at servers: [Server], areOfHost: Bool = false) async throws
    -> DNSReply
  {
    var failure: any Error = ACMEProblem("this host has no name server: write nameservers in the solver")
    for server in servers.prefix(OrderLimits.nameServersMax) {
      do {
        let question = try DNSRequest.question(type, of: name, id: .random(in: .min ... .max))
        let reply = try await exchange(question, with: server, isOfHost: areOfHost)
        if reply.isConclusive { return reply }
        failure = ACMEProblem("the name server \(server) does not answer for \(name)", isTransient: true)
      } catch { failure = error }
    }
    throw failure
  }

  private func exchange(_ message: [UInt8], with server: Server, isOfHost: Bool = false) async throws -> DNSReply {
    var failure = "it has no address"
    let rule: AddressRule = await node.addressRule(of: issuer.key, calling: server.host)
    for address in await node.addresses(of: server.host).prefix(OrderLimits.nameServersMax) {
      guard isOfHost || rule.refusal(of: address, for: server.host.lowercased()) == nil else {
        throw ACMEProblem("the name server \(server) is local to a node; that needs localEndpointNamespaces")
      }
      do {
        let reply = try DNSReply(
          parsing: try await NameServerCall.exchange(message, with: .ip(address, port: server.port), on: node.loop))
        if reply.id == UInt16(message[0]) << 8 | UInt16(message[1]) { return reply }
        failure = "it has answered another question"
      } catch { failure = ACMEProblem(error).text }
    }
    throw ACMEProblem("the name server \(server): \(failure)", isTransient: true)
  }
}
