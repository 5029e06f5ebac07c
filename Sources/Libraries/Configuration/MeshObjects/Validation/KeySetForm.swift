import Primitives

/// Checks the structure of a configured JWKS (RFC 7517, RFC 7518 6). The verifier checks whether the key material itself is
/// valid.
enum KeySetForm {
  /// Why no signature can be checked with a key set; nil when one can.
  static func problem(_ text: String) -> String? {
    let set: JSONValue
    do throws(JSONError) { set = try JSONValue(parsing: Array(text.utf8), limits: ConfigLimits.keySet) } catch {
      return "the key set is not JSON: \(error)"
    }
    let keys = set["keys"]?.array ?? []
    if keys.contains(where: isUsable) { return nil }
    return keys.isEmpty ? "the key set is empty" : "no key of the set can be used to check signatures"
  }

  private static func isUsable(_ key: JSONValue) -> Bool {
    func decoded(_ name: String) -> [UInt8] { key[name]?.string.flatMap(Base64.decode(anyForm:)) ?? [] }
    func bytes(_ name: String) -> Int { decoded(name).count }
    if let use = key["use"]?.string, use != "sig", use != "jwt-svid" { return false }
    if let operations = key["key_ops"]?.array, !operations.contains(.string("verify")) { return false }
    if let algorithm = key["alg"]?.string, !algorithms.contains(algorithm) { return false }
    switch key["kty"]?.string {
    case "RSA": return bytes("n") > 0 && bytes("e") > 0
    case "EC":
      guard let half = halves[key["crv"]?.string ?? key["alg"]?.string ?? "P-256"] else { return false }
      return ["x", "y"].allSatisfy { (1...half).contains(decoded($0).drop { $0 == 0 }.count) }
    case "OKP": return key["crv"]?.string == "Ed25519" && bytes("x") == 32
    case "oct": return bytes("k") > 0
    default: return false
    }
  }

  /// The bytes in each half of an EC point, by curve, or by algorithm for a key that names no curve.
  private static let halves = ["P-256": 32, "P-384": 48, "P-521": 66, "ES256": 32, "ES384": 48, "ES512": 66]
  private static let algorithms: Set<String> = [
    "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "HS256", "HS384", "HS512", "EdDSA",
  ]
}
