import JOSE

private let keys = try? JSONWebKeySet(
  parsing: Array(
    #"{"keys":[{"kty":"oct","k":"AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8"},{"kty":"OKP","crv":"Ed25519","x":"126pp2cAtYf8NjFqtmGx1WjOpKj564uCHSHy24skxlQ"}]}"#
      .utf8), allowsSecrets: true)

/// Any bytes as a token. One that nobody has signed is never taken for one that somebody has.
func fuzzToken(_ bytes: [UInt8]) {
  guard let keys, let token = try? JSONWebToken(parsing: bytes) else { return }
  _ = (token.issuer, token.audiences, try? token.checkTimes(at: UInt64.max / 2))
  guard (try? token.checkSignature(by: keys)) != nil else { return }
  var changed = bytes
  if let first = changed.firstIndex(of: 0x2E) { changed[first - 1] ^= 1 }
  promise(
    (try? JSONWebToken(parsing: changed)).flatMap { try? $0.checkSignature(by: keys) } == nil,
    "a signature is for one text only")
}

/// Any bytes as a key set. Where secrets are no keys, nothing is verified with one.
func fuzzKeySet(_ bytes: [UInt8]) {
  guard let all = try? JSONWebKeySet(parsing: bytes, allowsSecrets: true) else { return }
  promise(!all.keys.isEmpty, "a key set has keys")
  let few = try? JSONWebKeySet(parsing: bytes, allowsSecrets: false)
  for key in few?.keys ?? [] {
    for algorithm in [SignatureAlgorithm.hs256, .hs384, .hs512] {
      promise(!key.canVerify(algorithm), "what anybody can read verifies no shared secret")
    }
  }
  promise((few?.keys.count ?? 0) <= all.keys.count, "secrets are left out, and nothing is added")
}
