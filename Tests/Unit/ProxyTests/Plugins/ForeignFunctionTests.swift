import JOSE
import Primitives
import Protobuf
import Testing

@testable import Proxy

@Suite struct ForeignFunctionTests {
  /// A P-256 key as PKCS #8, and its SubjectPublicKeyInfo.
  private static let privateKey = """
    MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgsJDXBC/CNmhzQpx/pP8sOoYGdU08OjwLwaiEZPeWjjahRANC\
    AAQTIw3USuLog8/JBSKz+1BlGTcl3GUB9efRPiXBkk2PagybNahbdQlf83Bppp91TKxr1QbsL78Z/Yg1xcVgPxlw
    """
  private static let publicKey = """
    MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEEyMN1Eri6IPPyQUis/tQZRk3Jdxl\
    AfXn0T4lwZJNj2oMmzWoW3UJX/NwaaafdUysa9UG7C+/Gf2INcXFYD8ZcA==
    """

  private static func message(_ fields: [Int: [UInt8]]) -> [UInt8] {
    var writer = ProtobufWriter()
    for (number, value) in fields.sorted(by: { $0.key < $1.key }) { writer.write(number, value) }
    return writer.bytes
  }

  private static func flipped(_ bytes: [UInt8], _ random: inout SeededGenerator) -> [UInt8] {
    var bytes = bytes
    bytes[random.index(below: bytes.count)] ^= 1 << UInt8(random.index(below: 8))
    return bytes
  }

  @Test func `what was compressed comes back, cut data never, and damaged data is survived`() throws {
    var random = SeededGenerator(seed: 4)
    for count in [0, 1, 100, 65_536, 70_000] {
      let text = (0..<count).map { _ in UInt8(random.index(below: 4)) }
      let packed = try ForeignFunctions.compress(text)
      #expect(try ForeignFunctions.uncompress(packed) == text)
      for _ in 0..<100 {
        // zlib's checksum lets some damage pass.
        _ = try? ForeignFunctions.uncompress(Self.flipped(packed, &random))
        let cut = Array(packed.prefix(random.index(below: packed.count)))
        #expect(throws: WasmStatus.serializationFailure) { try ForeignFunctions.uncompress(cut) }
      }
    }
  }

  @Test func `a changed text or signature is never valid, and damaged arguments are survived`() throws {
    let (digest, text) = (Array("sha256".utf8), Array("text".utf8))
    let signing = Self.message([1: digest, 2: try #require(Base64.decode(Self.privateKey)), 3: text])
    let signed = try MessageFields(ForeignFunctions.sign(signing)[...])
    let signature = try #require(signed.bytes(2))
    let key = try #require(Base64.decode(Self.publicKey))
    func arguments(_ signature: [UInt8], _ text: [UInt8]) -> [UInt8] {
      Self.message([1: digest, 2: key, 3: signature, 4: text])
    }
    func isValid(_ arguments: [UInt8]) -> Bool {
      (try? MessageFields(ForeignFunctions.verifySignature(arguments)[...]).unsigned(1)) == 1
    }
    #expect(isValid(arguments(signature, text)))
    var random = SeededGenerator(seed: 5)
    for _ in 0..<300 {
      #expect(!isValid(arguments(Self.flipped(signature, &random), text)))
      #expect(!isValid(arguments(signature, Self.flipped(text, &random))))
      _ = isValid(Self.flipped(arguments(signature, text), &random))
      _ = try? ForeignFunctions.sign(Self.flipped(signing, &random))
    }
  }

  @Test(arguments: [(256, true), (1_025, false)])
  func `a key with numbers longer than 8,192 bits is refused`(bytes: Int, isTaken: Bool) {
    func der(_ tag: UInt8, _ content: [UInt8]) -> [UInt8] {
      let length = content.count < 128 ? [content.count] : [0x82, content.count >> 8, content.count & 0xFF]
      return [tag] + length.map { UInt8($0) } + content
    }
    let (short, exponent) = (der(2, Array(repeating: 0x7F, count: 256)), der(2, [3]))
    // RSAPrivateKey: version, n, e, d, p, q, d mod (p - 1), d mod (q - 1), coefficient.
    let numbers = [
      der(2, [0]), short, exponent, short, der(2, Array(repeating: 0x7F, count: bytes)), short, short, short, short,
    ]
    #expect((SignatureKey(der(0x30, Array(numbers.joined())), isPEM: false, isPrivate: true) != nil) == isTaken)
  }
}
