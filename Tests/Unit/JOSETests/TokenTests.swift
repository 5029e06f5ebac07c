import Primitives
import Testing

@testable import JOSE

extension JSONWebToken {
  fileprivate func verify(with keys: JSONWebKeySet, now: UInt64) throws(TokenError) {
    try checkTimes(at: now)
    try checkSignature(by: keys)
  }
}

@Suite struct TokenTests {
  static let now: UInt64 = 1_800_000_000

  private func keys(allowsSecrets: Bool = true) throws -> JSONWebKeySet {
    try JSONWebKeySet(parsing: Array(Samples.keySet.utf8), allowsSecrets: allowsSecrets)
  }

  @Test(arguments: SignatureAlgorithm.allCases)
  func `a token of each algorithm is verified, and a changed one is not`(algorithm: SignatureAlgorithm) throws {
    let text = Array(try #require(Samples.tokens[algorithm.rawValue]).utf8)
    let keys = try keys()
    let token = try JSONWebToken(parsing: text)
    #expect(token.algorithm == algorithm)
    try token.verify(with: keys, now: Self.now)
    #expect(token.issuer == "https://issuer.example")
    #expect(token.audiences == ["shop"])
    // A byte in the middle of the signature.
    var changed = text
    let place = (try #require(text.lastIndex(of: 0x2E)) + text.count) / 2
    changed[place] = changed[place] == 0x41 ? 0x42 : 0x41
    let forged = try JSONWebToken(parsing: changed)
    #expect(throws: TokenError.signature) { try forged.verify(with: keys, now: Self.now) }
  }

  @Test func `the key decides the algorithm, not the token`() throws {
    let keys = try keys()
    let confused = try JSONWebToken(parsing: Array(Samples.confused.utf8))
    #expect(throws: TokenError.noKey) { try confused.verify(with: keys, now: Self.now) }
    #expect(throws: TokenError.form) { try JSONWebToken(parsing: Array(Samples.unsigned.utf8)) }
    #expect(throws: TokenError.algorithm) { try JSONWebToken(parsing: Array("\(Samples.unsigned)AAAA".utf8)) }
  }

  @Test func `a set that anybody can read has no secrets`() throws {
    let token = try JSONWebToken(parsing: Array(try #require(Samples.tokens["HS256"]).utf8))
    let keys = try keys(allowsSecrets: false)
    #expect(throws: TokenError.noKey) { try token.verify(with: keys, now: Self.now) }
  }

  /// The claims are read before the signature, so a token need not be signed to see what its times do.
  private func token(_ claims: String, header: String = #"{"alg":"RS256"}"#) throws -> JSONWebToken {
    let parts = [header, claims].map { text -> String in Base64.encode(Array(text.utf8), .url) }
    return try JSONWebToken(parsing: Array("\(parts[0]).\(parts[1]).AAAA".utf8))
  }

  @Test func `times are optional numbers, and clocks may differ by a minute`() throws {
    let keys = try keys()
    func problem(_ claims: String) throws -> TokenError? {
      do { try token(claims).verify(with: keys, now: 1000) } catch { return error as? TokenError }
      return nil
    }
    #expect(try problem(#"{"exp":941}"#) == .signature)
    #expect(try problem(#"{"exp":940}"#) == .expired)
    #expect(try problem(#"{"exp":18446744073709551615}"#) == .signature)
    for valid in ["{}", #"{"exp":2000.5,"nbf":999.9}"#, #"{"exp":2e3}"#] { #expect(try problem(valid) == .signature) }
    for over in ["0", "940.9", "9.4E2"] { #expect(try problem(#"{"exp":\#(over)}"#) == .expired) }
    for other in [#""2000""#, "null", "[]"] { #expect(try problem(#"{"exp":\#(other)}"#) == .timeForm(claim: "exp")) }
    for far in ["-1", "1e30", "1e999"] { #expect(try problem(#"{"exp":\#(far)}"#) == .timeRange(claim: "exp")) }
    #expect(try problem(#"{"exp":2000,"nbf":1060}"#) == .signature)
    #expect(try problem(#"{"exp":2000,"nbf":1061}"#) == .notYetValid)
    #expect(try problem(#"{"exp":2000,"nbf":"0"}"#) == .timeForm(claim: "nbf"))
  }

  @Test func `what two readers could read differently is refused`() throws {
    #expect(throws: TokenError.payload) { try token(#"{"exp":1,"exp":2}"#) }
    #expect(throws: TokenError.payload) { try token("[1]") }
    #expect(throws: TokenError.header) { try token("{}", header: #"{"alg":"RS256","crit":["b64"]}"#) }
    #expect(throws: TokenError.header) { try token("{}", header: "\u{FEFF}{\"alg\":\"RS256\"}") }
    for text in ["", "a.b", "a.b.c.d", "..", "e30.e30=.AAAA", "e30. e30.AAAA"] {
      #expect(throws: TokenError.self) { try JSONWebToken(parsing: Array(text.utf8)) }
    }
  }

  @Test func `the numbers of a key may be padded, in either alphabet, and have a leading zero`() throws {
    let limits = JSONWebKeySet.limits
    let keys = try #require(try JSONValue(parsing: Array(Samples.keySet.utf8), limits: limits)["keys"]?.array).map { key in
      guard case .object(var members) = key else { return key }
      for name in ["n", "e", "x", "y"] {
        guard let number = members[name]?.string.flatMap({ Base64.decode($0, .url) }) else { continue }
        members[name] = .string(Base64.encode((key["kty"]?.string == "OKP" ? [] : [0]) + number))
      }
      return JSONValue.object(members)
    }
    let set = try JSONWebKeySet(parsing: JSONValue.object(["keys": .array(keys)]).text, allowsSecrets: true)
    for text in Samples.tokens.values { try JSONWebToken(parsing: Array(text.utf8)).checkSignature(by: set) }
  }

  @Test func `a key set without a usable key is no key set`() throws {
    for text in ["", "[]", "{}", #"{"keys":[]}"#, #"{"keys":[{"kty":"RSA","n":"AQAB","e":"AQAB"}]}"#] {
      #expect(throws: TokenError.self) { try JSONWebKeySet(parsing: Array(text.utf8), allowsSecrets: true) }
    }
    // A point that is not on its curve.
    let zero = String(repeating: "A", count: 43)
    let point = #"{"keys":[{"kty":"EC","crv":"P-256","x":"\#(zero)","y":"\#(zero)"}]}"#
    #expect(throws: TokenError.self) { try JSONWebKeySet(parsing: Array(point.utf8), allowsSecrets: true) }
  }
}
