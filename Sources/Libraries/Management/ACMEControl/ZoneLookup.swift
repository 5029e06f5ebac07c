import ACME
import Cluster
import HTTPClient
import MeshObjects
import Networking
import Primitives
import Traffic

/// Asks name servers about zones and their records, for one issuer.
struct ZoneLookup: Sendable {
  typealias Server = CertManager.NameServer

  /// The TSIG key that signs dynamic DNS updates.
  struct Key: Sendable {
    let name: String
    let algorithm: String
    let digest: String
    let secret: [UInt8]

    var signer: DNSRequest.Signer {
      DNSRequest.Signer(keyName: name, algorithm: algorithm) { namedHMAC(digest, of: $0, key: secret) }
    }
  }

  let issuer: ObjectKey
  let node: OrderingNode
  /// The solver's `nameservers`.
  var resolvers: [Server] = []
  /// The name server that receives dynamic DNS updates.
  var primary: Server?
  var key: Key?

  /// The first authoritative server that lacks the record. Resolvers are avoided, since they would cache its absence.
  ///
  /// - Parameter value: the value that the record must have. If nil, any record counts, even a CNAME.
  func server(lacking types: [DNSRequest.RecordType], of name: String, value: String? = nil) async throws -> String? {
    let zone = try await zone(of: name)
    let hosts = try await resolve(.nameServer, of: zone).values(.nameServer).prefix(OrderLimits.nameServersMax)
    var failure: (any Error)? = hosts.isEmpty ? ACMEProblem("the zone \(zone) has no NS record") : nil
    for host in hosts {
      var addresses: [String] = []
      for type in [DNSRequest.RecordType.ipv4, .ipv6] { addresses += (try? await resolve(type, of: host).values(type)) ?? [] }
      let servers = (addresses.isEmpty ? [host] : addresses).map { Server(host: $0) }
      do {
        var found: [DNSReply.Record] = []
        for type in types { found += try await ask(type, of: name, at: servers).records }
        if !found.contains(where: { value == nil || $0.value == value }) { return host }
      } catch { failure = error }
    }
    if let failure { throw failure }
    return nil
  }

  func alias(of name: String) async throws -> String? {
    try await resolve(.alias, of: name).values(.alias, of: name).first
  }

  /// The closest enclosing name with its own SOA record. An SOA reached through a CNAME does not count.
  func zone(of name: String) async throws -> String {
    let labels = name.split(separator: ".")
    for start in labels.indices {
      let candidate = labels[start...].joined(separator: ".")
      if try await !resolve(.zoneStart, of: candidate).values(.zoneStart, of: candidate).isEmpty { return candidate }
    }
    throw ACMEProblem("no zone holds \(name)")
  }

  /// Queries `nameservers` if set; otherwise the dynamic update server, then this host's resolvers.
  private func resolve(_ type: DNSRequest.RecordType, of name: String) async throws -> DNSReply {
    guard resolvers.isEmpty else { return try await ask(type, of: name, at: resolvers) }
    let file =
      (try? ConfiguredFile.read("/etc/resolv.conf", bytesMax: OrderLimits.resolverFileBytesMax, within: HostRoots())) ?? []
    let ofHost = ResolverConfiguration(String(decoding: file, as: UTF8.self), hostname: "").servers.map { Server(host: $0) }
    if let primary {
      // A server may refuse a signed query, yet answer the same query unsigned.
      for signer in (key.map { [$0.signer] } ?? []) + [nil] as [DNSRequest.Signer?] {
        let question = try DNSRequest.question(
          type, of: name, id: .random(in: .min ... .max), signer: signer, at: node.clock.seconds)
        let reply = try await exchange(question, with: primary)
        if reply.isConclusive { return reply }
      }
    }
    return try await ask(type, of: name, at: ofHost, areOfHost: true)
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

  func exchange(_ message: [UInt8], with server: Server, isOfHost: Bool = false) async throws -> DNSReply {
    var failure = "it has no address"
    let rule: AddressRule = await node.addressRule(of: issuer, calling: server.host)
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
