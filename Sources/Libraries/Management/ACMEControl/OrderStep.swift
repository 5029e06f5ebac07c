import ACME
import Cluster
import Consensus
import FeatureSupport
import HTTPClient
import HTTPCodec
import MeshActors
import MeshObjects
import Networking
import Primitives
import Proxy

/// Carries out one step of an order, and writes its outcome to the log.
struct OrderStep: Sendable {
  let key: ObjectKey
  let step: Issuance.Step
  let issuance: Issuance
  let goal: IssuanceGoal?
  let ledger: CertificateRecords
  let client: AuthorityClient?
  let node: OrderingNode

  private var secrets: IssuedSecrets { IssuedSecrets(control: ledger.control, seal: node.cluster.secrets) }
  private var certificate: CertificatePlan.Certificate? { ledger.plan.certificates[key] }
  private var issuer: CertificatePlan.Issuer? { certificate.flatMap { ledger.plan.issuers[$0.issuer] } }

  /// Returns whether the order made progress. If not, the step is retried after a pause.
  func run() async -> Bool {
    guard step != .forget else {
      await node.write(
        [CertificateRecords.orders.key(key): nil, CertificateRecords.challenges.key(key): nil], over: ledger.control)
      return true
    }
    var secret: IssuedSecrets.Document?
    var outcome: Issuance.Outcome
    do { outcome = try await perform(&secret) } catch {
      outcome = .failed(ACMEProblem(error))
      await noteLostAccount(ACMEProblem(error))
    }
    guard !Task.isCancelled else { return true }
    var next = state(after: outcome)
    if let refusal = await write(next, secret) {
      next = state(after: .failed(ACMEProblem("its Secret is refused: \(refusal)")))
      await write(next, nil)
    }
    if next.failures > issuance.failures, let problem = next.problem {
      node.tell(.bad("\(key) is not issued: \(problem); next attempt at \(UTCTime.text(seconds: next.pauseEnd))"))
    } else if step == .download, next.order == nil {
      node.tell(.good("\(key) is issued for \(certificate?.spec.names.joined(separator: ", ") ?? "")"))
    } else if let warning = next.order?.warning, issuance.order?.warning == nil {
      node.tell(.bad("\(key): \(warning)"))
    } else if case .cleanUp = step, case .failed(let problem) = outcome {
      node.tell(.bad("\(key): a TXT value stays in the DNS: \(problem.text)"))
    }
    let hasNewPhase = next.order?.phase != issuance.order?.phase
    let hasChangedWithoutOrder = next.order == nil && next != issuance
    return hasNewPhase || hasChangedWithoutOrder
  }

  private func state(after outcome: Issuance.Outcome) -> Issuance {
    var next = issuance
    next.take(outcome, of: step, goal, at: node.clock.seconds, draw: .random(in: 0..<1))
    return next
  }

  /// Stores the new state, the challenges that gateways have to serve, and the Secret.
  /// Returns the reason if the Secret is refused.
  @discardableResult private func write(_ next: Issuance, _ secret: IssuedSecrets.Document?) async -> String? {
    guard next != issuance else { return nil }
    var records: [RecordKey: [UInt8]?] = [CertificateRecords.orders.key(key): next.record]
    if next.served != issuance.served {
      let served = ServedChallenges(next.served, namespace: certificate?.gatewayNamespace)
      records.updateValue(next.served.isEmpty ? nil : served.record, forKey: CertificateRecords.challenges.key(key))
    }
    return await node.write(records, secret, over: ledger.control)
  }

  private func noteLostAccount(_ problem: ACMEProblem) async {
    guard problem.type == "accountDoesNotExist", let issuer else { return }
    var registration = ledger.registration(of: issuer.key)
    registration.fail(
      problem, for: registration.request, certificateVersion: ledger.certificateVersion(of: issuer.key), at: node.clock.seconds)
    await node.write([CertificateRecords.accounts.key(issuer.key): registration.record], over: ledger.control)
  }

  /// - Parameter secret: receives the Secret with the new certificate after a download.
  private func perform(_ secret: inout IssuedSecrets.Document?) async throws -> Issuance.Outcome {
    if case .cleanUp(let challenges) = step { try await cleanUp(challenges) }
    guard let certificate, let issuer, let account = issuer.spec.acme else { return .done }
    let server = account.server?.description ?? ""
    switch step {
    case .rest, .note, .forget, .cleanUp: break
    case .inspect: return .inspected(secrets.held(certificate, from: server))
    case .askForWindow(let identifier):
      let response = try await authority().renewalInformation(of: identifier)
      return .window(
        response.flatMap { RenewalInformation.window(parsing: $0.body) },
        retryAfter: WrittenTime.delay(response?.header("retry-after"), at: node.clock.seconds))
    case .makeKey:
      let kept = certificate.spec.privateKey.rotates ? nil : secrets.key(of: certificate)
      return .key(node.cluster.secrets.seal(try (kept ?? PrivateKey(generating: certificate.keyKind)).pem()))
    case .place(let replaced): return .placed(try await place(certificate, account, replacing: replaced))
    case .read: return try await read()
    case .present: try await present(certificate, issuer)
    case .check: return await check(issuer)
    case .tell: try await tell()
    case .finalize, .download:
      guard let pem = issuance.order.flatMap({ node.cluster.secrets.open($0.key) }) else {
        return .lost(ACMEProblem("the key of the order was sealed by another cluster"))
      }
      let key = try PrivateKey(pem: pem)
      if step == .finalize { return try await finalize(certificate, key) }
      let chain = try await download(preferring: account.preferredChain)
      guard let leaf = chain.first else { throw ACMEProblem("the authority has sent no certificate") }
      guard certificate.fits(leaf, key), leaf.notAfter > node.clock.seconds else {
        return .lost(
          ACMEProblem("the authority has issued a certificate for another key or other names, or one that has expired"))
      }
      secret = secrets.document(of: certificate, chain, key, from: server)
    }
    return .done
  }

  // MARK: The authority

  private func authority() throws -> AuthorityClient {
    guard let client else { throw ACMEProblem("the key of the account cannot be read") }
    return client
  }

  private func post(_ payload: JSONValue? = nil, to url: String?) async throws -> HTTPClient.Response {
    let account = issuer.flatMap { ledger.registration(of: $0.key).url }
    return try await authority().post(payload, to: try HTTPURL(parsing: url ?? "", onlySecure: true), as: account ?? "")
  }

  private func order(in response: HTTPClient.Response) throws -> ACMEOrder {
    try ACMEOrder(parsing: response.body, retryAfter: WrittenTime.delay(response.header("retry-after"), at: node.clock.seconds))
  }

  private func place(_ certificate: CertificatePlan.Certificate, _ account: CertManager.Account, replacing replaced: String?)
    async throws -> HTTPURL
  {
    let directory = try await authority().directory()
    let identifiers = certificate.spec.names.map {
      JSONValue.object(["type": .string(AddressForm.isAddress($0) ? "ip" : "dns"), "value": .string($0)])
    }
    var request: [String: JSONValue] = ["identifiers": .array(identifiers)]
    if let profile = account.profile {
      guard directory.profiles.contains(profile) else {
        let known = directory.profiles.isEmpty ? "none" : directory.profiles.joined(separator: ", ")
        throw ACMEProblem("the authority has no profile '\(profile)'; it has \(known)")
      }
      request["profile"] = .string(profile)
    }
    if let replaced, directory.renewalInfo != nil {
      do {
        let renewal = JSONValue.object(request.merging(["replaces": .string(replaced)]) { $1 })
        return try authority().location(of: try await post(renewal, to: directory.newOrder.description))
      } catch let problem as ACMEProblem where !problem.isTransient && problem.type != "rateLimited" {
        // The old certificate may already have been replaced by a lost order, or may belong to another account.
      }
    }
    return try authority().location(of: try await post(.object(request), to: directory.newOrder.description))
  }

  private func read() async throws -> Issuance.Outcome {
    let order = try order(in: try await post(to: issuance.order?.url))
    var authorizations: [ACMEAuthorization] = []
    for url in order.authorizations where order.status == .pending || order.status == .invalid {
      authorizations.append(try ACMEAuthorization(parsing: try await post(to: url.description).body))
    }
    return .order(order, authorizations)
  }

  /// Tells the CA that pending challenges are ready. The previous role holder may have sent some, and CAs refuse repeats.
  private func tell() async throws {
    guard case .order(_, let authorizations) = try await read() else { return }
    let open = Set(authorizations.flatMap(\.offers).filter { $0.status == .pending }.map(\.url.description))
    for challenge in issuance.order?.challenges ?? [] where open.contains(challenge.url) {
      _ = try await post(.object([:]), to: challenge.url)
    }
  }

  /// Reads the order first, since the previous role holder may have finalised it already.
  private func finalize(_ certificate: CertificatePlan.Certificate, _ key: PrivateKey) async throws -> Issuance.Outcome {
    let order = try order(in: try await post(to: issuance.order?.url))
    guard order.status == .ready else { return .order(order, []) }
    let request = try key.certificateRequest(for: certificate.spec.names, commonName: certificate.spec.commonName)
    do {
      let answer = try await post(.object(["csr": .string(Base64.encode(request, .url))]), to: order.finalize?.description)
      return .order(try self.order(in: answer), [])
    } catch let problem as ACMEProblem where problem.type == "orderNotReady" {
      return .order(order, [])
    }
  }

  /// Downloads the issued certificate with its chain.
  ///
  /// - Parameter root: the common name of the preferred root CA. If the CA offers no chain to that root, its default chain is used.
  private func download(preferring root: String?) async throws -> [Certificate] {
    func chain(_ response: HTTPClient.Response) throws -> [Certificate] {
      try Certificate.parse(pem: response.body, max: OrderLimits.chainCertificatesMax)
    }
    // The issuer's name is a list such as `CN=Root,O=Example`. The commas make the comparison match a whole component.
    func isPreferred(_ chain: [Certificate]) -> Bool { ",\(chain.last?.issuer ?? ""),".contains(",CN=\(root ?? ""),") }
    let response = try await post(to: issuance.order?.url)
    let usual = try chain(response)
    guard root != nil, !isPreferred(usual) else { return usual }
    let links = response.headers.filter { $0.name == "link" }.flatMap { alternateLinks(in: $0.value) }
    for link in links.prefix(OrderLimits.chainsMax) {
      if let other = try? chain(try await post(to: link.description)), isPreferred(other) { return other }
    }
    return usual
  }

  // MARK: Challenges

  private func present(_ certificate: CertificatePlan.Certificate, _ issuer: CertificatePlan.Issuer) async throws {
    for challenge in issuance.order?.challenges ?? [] where challenge.kind == .dns {
      try await DNSSolver(challenge, of: issuer, secrets, on: node)?.change(adding: true)
    }
    guard !issuance.served.isEmpty else { return }
    // A listener of the Gateway API opens its port only with a certificate, so it gets a temporary one for the TLS challenge.
    let isSecretMissing: Bool = ledger.version(of: certificate.secret) == 0
    if issuance.served.contains(where: { $0.kind == .tls }), isSecretMissing,
      ledger.plan.listenerSecrets.contains(certificate.secret)
    {
      let key = PrivateKey.generate()
      let temporary = try key.selfSigned(for: certificate.spec.names, now: node.clock.seconds)
      await node.write([:], secrets.document(of: certificate, [temporary], key, from: nil), over: ledger.control)
    }
    let view = node.cluster.view
    let lagging = await node.lagging(view.gatewayNodes(for: certificate), behind: view.control.storeRevision.number)
    if let first = lagging.first {
      throw ACMEProblem("the gateway of \(first) does not serve the challenge yet", isTransient: true)
    }
  }

  private struct FailedCheck: Sendable {
    let reason: String
    var isUnpublished: Bool = false
  }

  private func check(_ issuer: CertificatePlan.Issuer) async -> Issuance.Outcome {
    let checked = (issuance.order?.challenges ?? []).filter { $0.kind != .tls && goal?.ways[$0.name]?.wait == nil }
    let failures = await askAll(checked) { await check($0, issuer) }.compactMap(\.value)
    if let lack = failures.first(where: \.isUnpublished) {
      return .unpublished(ACMEProblem("\(lack.reason); if the authority sees another DNS, set waitInsteadOfSelfCheck"))
    }
    return failures.first.map { .failed(ACMEProblem("the self-check fails (\($0.reason))")) } ?? .done
  }

  private func check(_ challenge: Issuance.Challenge, _ issuer: CertificatePlan.Issuer) async -> FailedCheck? {
    do {
      if challenge.kind == .http { try await fetch(challenge, issuer) }
      return try await DNSSolver(challenge, of: issuer, secrets, on: node)?.lack().map {
        FailedCheck(reason: $0, isUnpublished: true)
      }
    } catch {
      // If the fetch has failed because the name has no address yet, say which name server lacks it.
      guard challenge.kind == .http, !AddressForm.isAddress(challenge.name),
        await node.addresses(of: challenge.name).isEmpty,
        let server = try? await ZoneLookup(issuer: issuer.key, node: node).server(lacking: [.ipv4, .ipv6], of: challenge.name)
      else { return FailedCheck(reason: ACMEProblem(error).text) }
      return FailedCheck(reason: "\(server) does not have an address of \(challenge.name) yet", isUnpublished: true)
    }
  }

  private func fetch(_ challenge: Issuance.Challenge, _ issuer: CertificatePlan.Issuer) async throws {
    let path = GatewayChallenge(challenge, namespace: nil).path
    let url = try HTTPURL(parsing: "http://\(AddressForm.hostPort(challenge.name, 80))\(path)")
    var rules = HTTPClient.Rules(bodyBytesMax: challenge.proof.utf8.count + 1)
    rules.cutsBody = true
    rules.addresses = await node.addressRule(of: issuer.key, calling: url.host)
    let response = try await node.http.send(HTTPClient.Request(url), rules, within: OrderLimits.questionTime)
    guard response.body.elementsEqual(challenge.proof.utf8) else {
      throw ACMEProblem(
        "http://\(url.authority) is not a gateway of this cluster: it answers \(response.status) without the proof")
    }
  }

  /// Removes challenges that no order needs any more. Orders for the same account and name share a challenge.
  private func cleanUp(_ challenges: [Issuance.Challenge]) async throws {
    guard let issuer = ledger.plan.issuers.values.first(where: { $0.key.description == issuance.issuer }) else {
      throw ACMEProblem("\(issuance.issuer) is gone")
    }
    let needed = Set(ledger.issuances.values.flatMap { $0.order?.challenges ?? [] }.map(\.proof))
    var failure: (any Error)?
    for challenge in challenges where !needed.contains(challenge.proof) {
      do { try await DNSSolver(challenge, of: issuer, secrets, on: node)?.change(adding: false) } catch { failure = error }
    }
    if let failure { throw failure }
  }
}
