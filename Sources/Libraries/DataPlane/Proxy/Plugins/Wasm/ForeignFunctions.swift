import JOSE
import Protobuf
import WebAssembly

/// Envoy's proxy-wasm foreign functions that depend only on their arguments.
enum ForeignFunctions {
  static func compress(_ bytes: [UInt8]) throws -> [UInt8] {
    guard let packed = try zlib().compress(bytes) else { throw WasmStatus.serializationFailure }
    return packed
  }

  static func uncompress(_ packed: [UInt8]) throws -> [UInt8] {
    guard let bytes = try? zlib().inflate(packed, .zlib, limit: FilterLimits.bodyBytes) else {
      throw WasmStatus.serializationFailure
    }
    return bytes
  }

  private static func zlib() throws -> Zlib {
    guard let zlib = Zlib.system else { throw WasmStatus.internalFailure }
    return zlib
  }

  /// From `VerifySignatureArguments` to `VerifySignatureResult`.
  static func verifySignature(_ arguments: [UInt8]) throws -> [UInt8] {
    // Field numbers: three of the arguments, and one of the result.
    let signature = 3
    let text = 4
    let keyAsPEM = 5
    let error = 2
    let fields = try message(arguments)
    guard let key = try key(in: fields, pem: keyAsPEM, isPrivate: false) else { return failure(unusableKey, in: error) }
    guard let digest = digest(in: fields) else { return failure(unknownDigest, in: error) }
    guard key.verify(fields.bytes(signature) ?? [], of: fields.bytes(text) ?? [], digest) else {
      return failure("the signature is not valid", in: error)
    }
    return success.bytes
  }

  /// From `SignArguments` to `SignResult`.
  static func sign(_ arguments: [UInt8]) throws -> [UInt8] {
    // Field numbers: two of the arguments, and two of the result.
    let text = 3
    let keyAsPEM = 4
    let signature = 2
    let error = 3
    let fields = try message(arguments)
    guard let key = try key(in: fields, pem: keyAsPEM, isPrivate: true) else { return failure(unusableKey, in: error) }
    guard let digest = digest(in: fields) else { return failure(unknownDigest, in: error) }
    guard let made = key.sign(fields.bytes(text) ?? [], digest) else { return failure("the key cannot sign", in: error) }
    var result = success
    result.write(signature, made)
    return result.bytes
  }

  static func message(_ arguments: [UInt8]) throws -> MessageFields {
    guard let fields = try? MessageFields(arguments[...]) else { throw WasmStatus.badArgument }
    return fields
  }

  // Signing and verifying have these fields in common.
  private static let hashFunctionField = 1
  private static let keyAsDERField = 2
  private static let resultField = 1
  private static let unusableKey = "the key is not one of ECDSA, or of RSA with up to 8192 bits, without a password"
  private static let unknownDigest = "hash_function is not sha1, sha224, sha256, sha384 or sha512"

  private static func digest(in fields: MessageFields) -> SignatureKey.Digest? {
    SignatureKey.Digest(rawValue: String(decoding: fields.bytes(hashFunctionField) ?? [], as: UTF8.self).lowercased())
  }

  private static func key(in fields: MessageFields, pem field: Int, isPrivate: Bool) throws -> SignatureKey? {
    let der = fields.bytes(keyAsDERField) ?? []
    let pem = fields.bytes(field) ?? []
    // The key must come in exactly one of the two forms.
    guard der.isEmpty != pem.isEmpty else { throw WasmStatus.badArgument }
    return SignatureKey(der + pem, isPEM: der.isEmpty, isPrivate: isPrivate)
  }

  private static var success: ProtobufWriter {
    var result = ProtobufWriter()
    result.write(resultField, UInt64(1))
    return result
  }

  private static func failure(_ reason: String, in field: Int) -> [UInt8] {
    var result = ProtobufWriter()
    result.write(field, reason)
    return result.bytes
  }
}
