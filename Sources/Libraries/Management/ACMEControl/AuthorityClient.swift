import ACME
import Cluster
import HTTPClient
import HTTPCodec
import MeshObjects
import Networking
import Primitives

/// The requests of one account to its ACME server (RFC 8555 6).
actor AuthorityClient {
  private let node: OrderingNode
  private let issuer: ObjectKey
  private let server: HTTPURL
  private let rules: HTTPClient.Rules
  private let key: PrivateKey
  private var nonces: [String] = []
  private var cachedDirectory: (directory: ACMEDirectory, until: ContinuousClock.Instant)?

  init(_ account: CertManager.Account, of issuer: ObjectKey, key: PrivateKey, on node: OrderingNode) throws {
    guard let server = account.server else { throw ACMEProblem("its server is not an https URL") }
    var rules = HTTPClient.Rules(bodyBytesMax: ACMELimits.answer.bytes)
    if let pem = account.authorities {
      do { try rules.trustOnly(pem: pem) } catch {
        throw ACMEProblem("its caBundle cannot be used: \(error)")
      }
    }
    self.node = node
    self.issuer = issuer
    self.server = server
    self.rules = rules
    self.key = key
  }

  private nonisolated var webKey: JSONValue { .object((key.webKey ?? [:]).mapValues(JSONValue.string)) }

  /// RFC 7638.
  nonisolated var thumbprint: String { Base64.encode(SHA256.hash(webKey.text), .url) }

  func directory() async throws -> ACMEDirectory {
    if let cachedDirectory, cachedDirectory.until > .now { return cachedDirectory.directory }
    let directory = try ACMEDirectory(parsing: try await send(HTTPClient.Request(server)).body)
    cachedDirectory = (directory, .now + OrderLimits.directoryLife)
    return directory
  }

  /// Returns the ACME account's URL, reusing the account if the CA knows the key. Returns nil if there is no account and creating
  /// one requires an external account binding.
  func register(email: String?, binding: (id: String, key: [UInt8])?, onlyExisting: Bool) async throws -> String? {
    let directory = try await directory()
    let contact = JSONValue.array(email.map { [.string("mailto:\($0)")] } ?? [])
    var request: [String: JSONValue] = ["termsOfServiceAgreed": .bool(true), "contact": contact]
    if let binding {
      let header = ["alg": "HS256", "kid": binding.id, "url": directory.newAccount.description].mapValues(JSONValue.string)
      request["externalAccountBinding"] = Self.signed(header, webKey) { HMACSHA256.authenticate($0, key: binding.key) }
    } else if directory.needsBinding || onlyExisting {
      // Without an external account binding, only an existing account can be used.
      request["onlyReturnExisting"] = .bool(true)
    }
    let response: HTTPClient.Response
    do { response = try await post(.object(request), to: directory.newAccount, as: nil) } catch let problem as ACMEProblem
      where problem.type == "accountDoesNotExist"
    {
      return nil
    }
    let account = try location(of: response)
    let stored = try? JSONValue(parsing: response.body, limits: ACMELimits.answer)
    // Status 200 instead of 201 means that the account existed, perhaps with another address.
    if response.status == 200, email != nil, let storedContact = stored?["contact"], storedContact != contact {
      _ = try await post(.object(["contact": contact]), to: account, as: account.description)
    }
    return account.description
  }

  nonisolated func location(of response: HTTPClient.Response) throws -> HTTPURL {
    guard let url = response.header("location").flatMap({ try? server.redirected(to: $0) }) else {
      throw ACMEProblem("the authority's answer has no Location")
    }
    return url
  }

  /// Fetches ACME Renewal Information (ARI); nil if the CA offers none.
  func renewalInformation(of identifier: String) async throws -> HTTPClient.Response? {
    guard let base = try await directory().renewalInfo?.description else { return nil }
    return try await send(HTTPClient.Request(try HTTPURL(parsing: base + (base.hasSuffix("/") ? "" : "/") + identifier)))
  }

  /// - Parameter payload: nil reads the resource (POST-as-GET).
  func post(_ payload: JSONValue?, to url: HTTPURL, as account: String?) async throws -> HTTPClient.Response {
    var header: [String: JSONValue] = ["url": .string(url.description)]
    header["alg"] = if case .rsa = key.kind { .string("RS256") } else { .string("ES256") }
    header[account == nil ? "jwk" : "kid"] = account.map(JSONValue.string) ?? webKey
    var refused = 0
    while true {
      header["nonce"] = .string(try await nonce())
      let body = Self.signed(header, payload, by: key.webSignature).text
      do {
        return try await send(
          HTTPClient.Request(url, method: "POST", headers: [HTTPField("content-type", "application/jose+json")], body: body))
      } catch let problem as ACMEProblem where problem.type == "badNonce" && refused < OrderLimits.noncesMax {
        refused += 1
      }
    }
  }

  private static func signed(_ header: [String: JSONValue], _ payload: JSONValue?, by sign: ([UInt8]) -> [UInt8]) -> JSONValue {
    let head = Base64.encode(JSONValue.object(header).text, .url)
    let body = Base64.encode(payload?.text ?? [], .url)
    let signature = Base64.encode(sign(Array("\(head).\(body)".utf8)), .url)
    return .object(["protected": .string(head), "payload": .string(body), "signature": .string(signature)])
  }

  private func nonce() async throws -> String {
    if let nonce = nonces.popLast() { return nonce }
    let response = try await send(HTTPClient.Request(try await directory().newNonce, method: "HEAD"), keepsNonce: false)
    guard let nonce = response.header("replay-nonce") else { throw ACMEProblem("the authority gives no nonce") }
    return nonce
  }

  /// Throws for any answer but a success.
  private func send(_ request: HTTPClient.Request, keepsNonce: Bool = true) async throws -> HTTPClient.Response {
    var rules: HTTPClient.Rules = self.rules
    // Allow loopback only for the ACME server itself, not for other hosts in the URLs that it returns.
    rules.addresses = await node.addressRule(of: issuer, calling: server.host)
    let response: HTTPClient.Response
    do throws(HTTPClientError) { response = try await node.http.send(request, rules, within: OrderLimits.requestTime) } catch {
      let needsGrant: Bool = error.cause == .refusedAddress && request.url.host == server.host
      throw ACMEProblem(error.description + (needsGrant ? "; that needs localEndpointNamespaces" : ""), isTransient: true)
    }
    if keepsNonce, let nonce = response.header("replay-nonce") { nonces = (nonces + [nonce]).suffix(OrderLimits.stepsMax) }
    guard response.status / 100 != 2 else { return response }
    if response.status == 404 { cachedDirectory = nil }
    throw ACMEProblem(
      status: response.status, body: response.body,
      retryAfter: WrittenTime.delay(response.header("retry-after"), at: node.clock.seconds))
  }
}
