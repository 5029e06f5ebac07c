import COpenSSL
import Primitives

/// A key of a key set (RFC 7517).
public struct JSONWebKey: Sendable {
  public let id: String?
  /// The algorithm that the key declares. Nil allows every algorithm of its key type.
  public let algorithm: SignatureAlgorithm?
  private let material: Material

  private enum Material: Sendable {
    case rsa(PublicKey)
    /// `half` is the byte length of each of the signature's r and s.
    case elliptic(PublicKey, SignatureAlgorithm, half: Int)
    case edwards(PublicKey)
    case secret([UInt8])
  }

  /// RFC 7517 4.2, and SPIFFE's bundles (Trust Domain and Bundle, 4.2.2).
  private static let usesForSignatures: Set<String> = ["sig", "jwt-svid"]

  /// Returns nil if the key cannot verify signatures, because it is malformed or has an unsupported type or use.
  ///
  /// - Parameter allowsSecrets: whether symmetric keys are accepted. Pass false for a public set, since any reader could sign tokens.
  init?(_ value: JSONValue, allowsSecrets: Bool) {
    id = value["kid"]?.string.flatMap { $0.isEmpty ? nil : $0 }
    if let use = value["use"]?.string, !Self.usesForSignatures.contains(use) { return nil }
    if let operations = value["key_ops"]?.array, !operations.contains(.string("verify")) { return nil }
    let algorithmName = value["alg"]?.string
    algorithm = algorithmName.flatMap(SignatureAlgorithm.init(rawValue:))
    if algorithmName != nil && algorithm == nil { return nil }
    func bytes(_ name: String) -> [UInt8]? { value[name]?.string.flatMap(Base64.decode(anyForm:)) }
    switch value["kty"]?.string {
    case "RSA":
      guard let modulus = bytes("n"), let exponent = bytes("e"), let key = PublicKey.rsa(modulus: modulus, exponent: exponent)
      else { return nil }
      material = .rsa(key)
    case "EC":
      let curves: [String: (algorithm: SignatureAlgorithm, half: Int)] = [
        "P-256": (.es256, 32), "P-384": (.es384, 48), "P-521": (.es512, 66),
      ]
      // A key that names no curve gets the curve of its algorithm, or else P-256.
      let name = value["crv"]?.string ?? curves.first { $0.value.algorithm.rawValue == algorithmName }?.key ?? "P-256"
      guard let (algorithm, half) = curves[name], let x = Self.number(bytes("x"), in: half),
        let y = Self.number(bytes("y"), in: half), let key = PublicKey.elliptic(curve: name, x: x, y: y)
      else { return nil }
      material = .elliptic(key, algorithm, half: half)
    case "OKP":
      guard value["crv"]?.string == "Ed25519", let x = bytes("x"), let key = PublicKey.ed25519(x) else { return nil }
      material = .edwards(key)
    case "oct":
      guard allowsSecrets, let secret = bytes("k"), !secret.isEmpty else { return nil }
      material = .secret(secret)
    default: return nil
    }
  }

  /// Pads or trims a coordinate to `count` bytes. Some libraries drop leading zeros, and Java adds one for the sign.
  private static func number(_ bytes: [UInt8]?, in count: Int) -> [UInt8]? {
    guard let digits = bytes?.drop(while: { $0 == 0 }), digits.count <= count else { return nil }
    return [UInt8](repeating: 0, count: count - digits.count) + digits
  }

  /// Whether a signature of this kind can be checked with this key. The key decides, not the token.
  public func canVerify(_ algorithm: SignatureAlgorithm) -> Bool {
    if let declared = self.algorithm, declared != algorithm { return false }
    switch (material, algorithm) {
    case (.rsa, .rs256), (.rsa, .rs384), (.rsa, .rs512), (.rsa, .ps256), (.rsa, .ps384), (.rsa, .ps512): return true
    case (.elliptic(_, let curveAlgorithm, _), _): return curveAlgorithm == algorithm
    case (.edwards, .edDSA): return true
    case (.secret, .hs256), (.secret, .hs384), (.secret, .hs512): return true
    default: return false
    }
  }

  func verify(_ signature: [UInt8], of message: ArraySlice<UInt8>, _ algorithm: SignatureAlgorithm) -> Bool {
    guard canVerify(algorithm) else { return false }
    switch material {
    case .rsa(let key), .edwards(let key): return key.verify(signature, of: message, algorithm)
    case .elliptic(let key, _, let half):
      guard signature.count == 2 * half, let encoded = PublicKey.encoded(ecdsa: signature) else { return false }
      return key.verify(encoded, of: message, algorithm)
    case .secret(let secret):
      guard let digest = algorithm.digest, let code = MessageCode.hmac(message, key: secret, digest: digest),
        code.count == signature.count
      else { return false }
      // Compare in constant time.
      return zip(code, signature).reduce(into: 0) { $0 |= $1.0 ^ $1.1 } as UInt8 == 0
    }
  }
}

/// The keys of an issuer.
public final class JSONWebKeySet: Sendable, Equatable {
  public let keys: [JSONWebKey]
  /// The set as JSON, including the keys that cannot verify signatures.
  private let written: JSONValue
  /// Caches the keys decoded from DER, for reuse by the next version of this set.
  private let decoded: [[UInt8]: Decoded]

  private struct Decoded: Sendable {
    let written: JSONValue
    let key: JSONWebKey?

    init?(_ encoded: [UInt8]) {
      let parsed = encoded.withUnsafeBufferPointer { buffer in
        var start = buffer.baseAddress
        return d2i_PUBKEY(nil, &start, buffer.count)
      }
      ERR_clear_error()
      guard let parsed else { return nil }
      defer { EVP_PKEY_free(parsed) }
      guard let value = JSONWebKey.written(parsed) else { return nil }
      written = value
      key = JSONWebKey(value, allowsSecrets: false)
    }
  }

  /// Real sets have a handful of keys and some 30 KiB, with certificates.
  public static let limits = JSONValue.Limits(bytes: 512 * 1024, depth: 16, values: 20_000)
  static let keysMax = 1_000

  /// - Parameter allowsSecrets: whether symmetric keys are accepted. Pass true only for a set that is written in the configuration.
  public init(parsing bytes: [UInt8], allowsSecrets: Bool) throws(TokenError) {
    decoded = [:]
    do throws(JSONError) { written = try JSONValue(parsing: bytes, limits: Self.limits) } catch {
      throw .keySet(error.description)
    }
    guard let list = written["keys"]?.array else { throw .keySet("there is no list of keys") }
    guard list.count <= Self.keysMax else { throw .keySet("more than \(Self.keysMax) keys") }
    keys = list.compactMap { JSONWebKey($0, allowsSecrets: allowsSecrets) }
    guard !keys.isEmpty else { throw .keySet("there is no key that signatures can be checked with") }
  }

  /// Builds a set from deduplicated DER keys (`SubjectPublicKeyInfo`) and a bundle's other keys. Nil if there are none.
  ///
  /// - Parameter old: an earlier set, whose keys are not decoded again.
  public init?(of publicKeys: [[UInt8]], and others: [JSONValue] = [], after old: JSONWebKeySet? = nil) {
    var values: [JSONValue] = []
    var keys: [JSONWebKey?] = []
    var decoded: [[UInt8]: Decoded] = Dictionary(minimumCapacity: publicKeys.count)
    for encoded in publicKeys {
      guard let entry = old?.decoded[encoded] ?? Decoded(encoded) else { continue }
      let isDuplicate = decoded.updateValue(entry, forKey: encoded) != nil
      if isDuplicate { continue }
      values.append(entry.written)
      keys.append(entry.key)
    }
    for value in others where !values.contains(value) {
      values.append(value)
      keys.append(JSONWebKey(value, allowsSecrets: false))
    }
    self.decoded = decoded
    self.keys = keys.compactMap(\.self)
    written = .object(["keys": .array(values)])
    if self.keys.isEmpty { return nil }
  }

  /// The set as a JWT bundle for the SPIFFE Workload API, with each key marked for use with JWT-SVIDs.
  public var bundle: [UInt8] {
    let values = (written["keys"]?.array ?? []).map { value -> JSONValue in
      guard case .object(var members) = value else { return value }
      members["use"] = .string("jwt-svid")
      return .object(members)
    }
    return JSONValue.object(["keys": .array(values)]).text
  }

  public static func == (a: JSONWebKeySet, b: JSONWebKeySet) -> Bool { a === b || a.written == b.written }
}
