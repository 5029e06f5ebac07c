import Primitives
import Testing

@testable import JOSE

@Suite struct TokenSignerTests {
  /// Made once with OpenSSL: the algorithm of its tokens, PKCS #8, and the public half.
  private static let keys: [(algorithm: SignatureAlgorithm, secret: String, published: String)] = [
    (
      .es256,
      "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg2ycieNqxWvwXdudml8EGbMeWH0GiK55yBZ+FJg3ImOehRANCAATWrnpCc9kPH7LFQyfPoxU9iGkB4MHElk2TBc7luYnPjhKMpBRNCWWsbrAJi+WtR6wHesLvpbyg2zPAkDwZyWsu",
      "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE1q56QnPZDx+yxUMnz6MVPYhpAeDBxJZNkwXO5bmJz44SjKQUTQllrG6wCYvlrUesB3rC76W8oNszwJA8GclrLg=="
    ),
    (
      .es512,
      "MIHuAgEAMBAGByqGSM49AgEGBSuBBAAjBIHWMIHTAgEBBEIBOtAThHjOU9PMts4qO7mIFDUwzTg997s4bmAfIY/wWqqDzBN09PnJDBBpFhcVMXq9r2UIJNuB1jpYyMcEFi6xbqqhgYkDgYYABAENx0m+DDmpaJ4vQVMR7nDCbqkz1gAPZFp1uBsz1ECIMRyozKGHjLfQtnLdvE97u2p/+yeDHhv3f+Cq+uXApbIrJQDqzPkbnJHyuOCZUdql3PcCML74Hw5MP/QKQXTYV3s24EtuCIETu/l+7s5AZsKnZRxdeqhIl9PCx0jC5LjRLUQqnQ==",
      "MIGbMBAGByqGSM49AgEGBSuBBAAjA4GGAAQBDcdJvgw5qWieL0FTEe5wwm6pM9YAD2RadbgbM9RAiDEcqMyhh4y30LZy3bxPe7tqf/sngx4b93/gqvrlwKWyKyUA6sz5G5yR8rjgmVHapdz3AjC++B8OTD/0CkF02Fd7NuBLbgiBE7v5fu7OQGbCp2UcXXqoSJfTwsdIwuS40S1EKp0="
    ),
    (
      .rs256,
      "MIIEvAIBADANBgkqhkiG9w0BAQEFAASCBKYwggSiAgEAAoIBAQDoNbSoNOK2gnzSn1eoilAo5inur3pAfmnVRZkyqwQM0xYpoARj2D7qBGQRL/w9l12BDdXBQ2Z4mw36wveKwFF5p0v/IbVDam5s8zz+qL7nPBvnL0rPns7FPkq7CLwOCvFeP5WVqEVG88/Y62XW9P/EiTV+lsYffmQ0Z+LIoJ75k/FTgLZOzP6AD/YFiKzlAX2JIhSxPt9HWQfoA77F2YdIPWru10DNc62oe4LrqWNyra9Yl9utIhNWLS+18ye1N+QUXFGm+xeGVhs3HQh4SZboiN6cbeDjSvsmYHEnhB0obbwEEALBKx1WbLaTUxL6KXXnJ11watxOfHtT3UHVr/qlAgMBAAECggEAD0YXEbhW0D/xg24hNzAP2TzYdb97mFnoTrOzAbrve4N38fl5SHL9ImnzBhFks01tRFObY4iyKQ0z5HJmE22WflzDei7mrB5IUKjIMoz5b57LzA9XiaQNwDoacsZ+jiLooPUoOu2UTvgzC/bh3juDxlLrHp4+vmwTHcJWj7FG+64ALqp3tN2FK1vJOLKzjJDCLUNZDxdgNCTrWFuezp67zgr7s9Ak908V9R5GRYu1559XxDbiB9/AwKNkE6j1WcThVBhq0s1df8wgM2JIHPhvZXefZ+FXX621BdX0PS9jUC03Acewx5A/gDPPsJ/HDnit/8ECBlzc1GE31+Hm6kp/UQKBgQD1E8T2QKgn/VZwgrZPcuqYn55KwB2D4z684Ad5MYyFh7NUFgPBInXNpplqa5mExQiUCmktjw9Ggffk1LOR5Yde62Nl90g3WBgR026JE9VdAuT5IhigfHNMQ2igOG8o45F6RTml0MLF5mwx+hmol9u37QnVr0/pBkUr7zEgsMgANQKBgQDyjx/HhKaf+K8BYI9zmIYcTbaLi5VZ0OvHgOXyko+zxrLQUqbS05gV8qME3m2VpJayfCdFoGy0IXJQaiWWkd6Riyc3mUyBXE3Ny2argGR3i8H7sC6L1g26SUcA5SCI3WSJqaeEuk4PKsxeRLgmecboMJobP4fiHq/wvXwsD08+sQKBgBMnYmNklj/Z2uGcNadr8c3P2803ypa+Me8NC0h7iOH+wxM1TUHQ8agK9z6L/kmUJKF9Vs8KuUTnb3pg7U/fwn62ouQbOXep2Oe7wI3SEQDd8wtNkOMqFtDFC+5JutZVQs9tjZ3Z/P7+jUIyq8Kza6aqTfR3aSVrKgjO/uXxKxBpAoGALupH90tM/zwWfWmz1WP27JqLaEpDRPAH6rqfv19htCAGjgyuf7C1hek8ZsCu6XbAPx2Mawcwf1bIyYz+YDUum3AS0cow5gR4eAmTfjCDPiwmBQx6tEletl1eAmpO9Kn9vDK4WA/A8WYRyVn5VFfRhS+BXyvWmIHe/e1oiw0bAsECgYBb5f/RfWr7Fs7szON4HFS5+RM/nswzvptjQfpr4Oa0nbvd8BlpAic/BXqhEjCiCR1zW0p4LqiStlfohplkl4eR+xYA2eIhrNVmAXwlm3jFvkXBIy3kHTlKkNTR1k9fOBaDfeU/eMUHRLAiQu6G/KjmYDRhaGwBu7BqtgwCWtRNow==",
      "MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEA6DW0qDTitoJ80p9XqIpQKOYp7q96QH5p1UWZMqsEDNMWKaAEY9g+6gRkES/8PZddgQ3VwUNmeJsN+sL3isBReadL/yG1Q2pubPM8/qi+5zwb5y9Kz57OxT5Kuwi8DgrxXj+VlahFRvPP2Otl1vT/xIk1fpbGH35kNGfiyKCe+ZPxU4C2Tsz+gA/2BYis5QF9iSIUsT7fR1kH6AO+xdmHSD1q7tdAzXOtqHuC66ljcq2vWJfbrSITVi0vtfMntTfkFFxRpvsXhlYbNx0IeEmW6IjenG3g40r7JmBxJ4QdKG28BBACwSsdVmy2k1MS+il15yddcGrcTnx7U91B1a/6pQIDAQAB"
    ),
  ]

  @Test(arguments: keys.indices) func `a signed token is verified with the published half of its key`(index: Int) throws {
    let (algorithm, secret, published) = Self.keys[index]
    let signer = try #require(TokenSigner(pkcs8: Base64.decode(secret) ?? []))
    let claims: [String: JSONValue] = [
      "sub": .string("spiffe://cluster.local/ns/default/sa/\"shop\""), "aud": .array([.string("a"), .string("b")]),
      "exp": .number("2000"),
    ]
    let set = try #require(JSONWebKeySet(of: Self.keys.compactMap { Base64.decode($0.published) }))
    let told = try JSONWebKeySet(parsing: set.bundle, allowsSecrets: false)
    let own = try #require(JSONWebKeySet(of: [Base64.decode(published) ?? []]))
    // ECDSA signatures have halves that begin with zeros now and then.
    for round in 0..<(algorithm == .es256 ? 90 : 3) {
      let token = try JSONWebToken(parsing: try #require(signer.token(claims)))
      #expect(token.algorithm == algorithm && token.keyID == signer.keyID && token.claims == .object(claims))
      try token.checkSignature(by: [set, told, own][round % 3])
    }
    let other = try #require(JSONWebKeySet(of: [Base64.decode(Self.keys[(index + 1) % 3].published) ?? []]))
    let token = try JSONWebToken(parsing: try #require(signer.token(claims)))
    #expect(throws: TokenError.noKey) { try token.checkSignature(by: other) }
  }

  @Test func `what is no key signs nothing`() {
    #expect(TokenSigner(pkcs8: []) == nil && TokenSigner(pkcs8: [0x30, 0]) == nil)
    #expect(JSONWebKeySet(of: [[], [1, 2, 3]]) == nil)
  }
}
