import JOSE
import Primitives
import Testing

@testable import MeshObjects

/// Key sets that stand in a policy: whoever writes one hears at once when no token can be verified with it.
@Suite struct KeySetFormTests {
  private static let modulus =
    "sXchDaQebHnPiGvyDOAT4saGEUetSyo9MKLOoWFsueri23bOdgWp4Dy1WlUzewbgBHod5pcM9H95GQRV3JDXboIRROSBigeC"
    + "5yjU1hGzHHyXss8UDprecbAYxknTcQkhslANGRUZmdTOQ5qTRsLAt6BTYuyvVRdhS8exSZEy_c4gs_7svlJJQ4H9_NxsiIoL"
    + "wAEk7-Q3UXERGYw_75IDrGA84-lA_-Ct4eTlXHBIY2EaV7t7LjJaynVJCpkv4LKjTTAumiGUIuQhrNhZLuF_RJLqHpM2kgWF"
    + "LU7-VTdL1VbC2tejvcI2BlMkEpk1BzBZI0KQB0GaDWFLN-aEAw3vRw"
  private static let usable = [
    #"{"kty": "oct", "k": "AAAA"}"#,
    #"{"kty": "OKP", "crv": "Ed25519", "x": "126pp2cAtYf8NjFqtmGx1WjOpKj564uCHSHy24skxlQ", "alg": "EdDSA", "use": "sig"}"#,
    #"{"kty": "RSA", "n": "\#(modulus)", "e": "AQAB"}"#,
  ]
  private static let useless = [
    #"{"kty": "oct", "k": ""}"#, #"{"kty": "oct"}"#, #"{"kty": "oct", "k": "AAAA", "use": "enc"}"#,
    #"{"kty": "oct", "k": "AAAA", "alg": "none"}"#, #"{"kty": "oct", "k": "AAAA", "key_ops": ["sign"]}"#,
    #"{"kty": "OKP", "crv": "X25519", "x": "126pp2cAtYf8NjFqtmGx1WjOpKj564uCHSHy24skxlQ"}"#,
    #"{"kty": "RSA", "e": "AQAB"}"#, #"{"kty": "EC", "crv": "P-256", "x": "AAAA", "y": "AAAA"}"#, #"{"kty": "new"}"#, "{}",
  ]

  @Test func `a warning is given just where verifying finds no key`() {
    let sets =
      Self.usable.map { "[\($0)]" } + Self.useless.map { "[\($0)]" } + ["[]", "[\(Self.useless[0]), \(Self.usable[0])]"]
    for keys in sets {
      let text = #"{"keys": \#(keys)}"#
      let isUsable = (try? JSONWebKeySet(parsing: Array(text.utf8), allowsSecrets: true)) != nil
      #expect((KeySetForm.problem(text) == nil) == isUsable, "\(text)")
    }
    // YAML, which whoever verifies cannot read.
    #expect(KeySetForm.problem("keys: [{kty: oct, k: AAAA}]")?.contains("not JSON") == true)
  }

  @Test func `a RequestAuthentication without a usable key is accepted with a warning`() {
    func warnings(_ keys: String) -> [String] {
      let text = """
        apiVersion: security.istio.io/v1
        kind: RequestAuthentication
        metadata: {name: a}
        spec: {jwtRules: [{issuer: a, jwks: '{"keys": [\(keys)]}'}]}
        """
      return ChangeSet([ConfigSource(name: "a", bytes: Array(text.utf8))]).findings.map(\.reason)
    }
    #expect(warnings(Self.usable[0]).isEmpty)
    #expect(warnings(Self.useless[0]) == ["tokens are refused: no key of the set can be used to check signatures"])
    #expect(warnings("") == ["tokens are refused: the key set is empty"])
  }
}
