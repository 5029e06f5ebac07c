import CLinux
import Cluster
import FoundationEssentials
import Glibc
import MeshObjects
import Networking
import Primitives

/// The contents of a new Secret, from the options of `secret create`. Messages never include a secret value.
struct SecretValues {
  private let type: String
  private var data: [String: [UInt8]] = [:]

  /// Re-encodes the certificate and key as plain PEM, so that a key in the certificate's file does not end up in `tls.crt`.
  init(tls arguments: Arguments) throws {
    guard let chainPath = arguments.value("cert"), let keyPath = arguments.value("key") else {
      throw UsageError("specify the certificate and its key: --cert FILE --key FILE")
    }
    type = Secret.tlsType
    let chainFile = try Self.read(chainPath)
    let keyFile = try Self.read(keyPath)
    let (chain, key): ([Certificate], PrivateKey)
    do { chain = try Certificate.parse(pem: chainFile) } catch {
      throw CommandFailure("\(chainPath): \(error); --cert takes certificates in PEM format (BEGIN CERTIFICATE)")
    }
    do { key = try PrivateKey(pem: keyFile) } catch {
      throw CommandFailure("\(keyPath): \(error); --key takes an RSA or ECDSA key in PEM format")
    }
    guard try chain.first?.publicKey == key.publicKey else {
      throw CommandFailure(
        "the key in \(keyPath) does not belong to the first certificate in \(chainPath); the server's own certificate must come first"
      )
    }
    data = ["tls.crt": chain.flatMap(\.pem), "tls.key": Array(key.pemText.utf8)]
    if let problem = Certificate.problem(ofChain: chainFile, now: Int64(time(nil))) {
      Terminal.errorLine("warning: \(chainPath): \(problem)")
    }
  }

  init(generic arguments: Arguments) throws {
    type = arguments.value("type") ?? OptionDefault.secretType
    let literals = arguments.allValues("from-literal")
    // Hide the values, since any user of the host can read a process's command line.
    for literal in literals { cl_hide_argument(literal) }
    for literal in literals {
      guard case (let key?, let value) = Self.split(literal) else { throw UsageError("--from-literal is KEY=VALUE") }
      // Swift has put this character in the place of bytes that are not UTF-8.
      guard !value.unicodeScalars.contains("\u{FFFD}") else {
        throw UsageError("the value of '\(key)' is not UTF-8; put it into a file, and use --from-file")
      }
      try add(Array(value.utf8), as: key)
    }
    for source in arguments.allValues("from-file") { try addFiles(source) }
    guard !data.isEmpty else { throw UsageError("specify the values: --from-file [KEY=]PATH or --from-literal KEY=VALUE") }
  }

  func document(name: String, namespace: String) -> [UInt8] {
    JSONValue.object([
      "apiVersion": .string("v1"), "kind": .string("Secret"), "type": .string(type),
      "metadata": .object(["name": .string(name), "namespace": .string(namespace)]),
      "data": .object(data.mapValues { .string(Base64.encode($0)) }),
    ]).text
  }

  private mutating func addFiles(_ source: String) throws {
    let (key, path) = fileExists(source) ? (nil, source) : Self.split(source)
    guard Self.kind(of: path) == S_IFDIR else {
      return try add(Self.read(path), as: key ?? String(path.split(separator: "/").last ?? ""))
    }
    guard key == nil else { throw UsageError("\(path) is a folder, whose files keep their own names; leave out KEY=") }
    let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
    let files = names.sorted().filter { Self.kind(of: "\(path)/\($0)") == S_IFREG }
    guard !files.isEmpty else { throw CommandFailure("the folder \(path) has no file that this user can read") }
    for name in files { try add(Self.read("\(path)/\(name)"), as: name) }
  }

  private mutating func add(_ value: [UInt8], as key: String) throws {
    let isPlain = key.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-._".contains($0)) }
    guard isPlain, (1...253).contains(key.count), key != ".", !key.hasPrefix("..") else {
      throw UsageError("'\(key)' cannot be a key, which has up to 253 letters, digits, '-', '_' and '.'; choose one with KEY=")
    }
    guard data.updateValue(value, forKey: key) == nil else { throw UsageError("the key '\(key)' is given twice") }
    guard data.values.reduce(0, { $0 + $1.count }) <= CommandLineLimits.secretBytesMax else {
      throw CommandFailure(
        "the values of a Secret have at most \(CommandLineLimits.secretBytesMax) bytes; '\(key)' exceeds that")
    }
  }

  /// Splits at `=` by bytes, since a following combining character would hide the `=` from a search by character.
  private static func split(_ text: String) -> (key: String?, value: String) {
    guard let equals = text.utf8.firstIndex(of: UInt8(ascii: "=")) else { return (nil, text) }
    return (
      String(decoding: text.utf8[..<equals], as: UTF8.self), String(decoding: text.utf8[equals...].dropFirst(), as: UTF8.self)
    )
  }

  private static func kind(of path: String) -> mode_t? {
    var status = stat()
    return stat(path, &status) == 0 ? status.st_mode & S_IFMT : nil
  }

  private static func read(_ path: String) throws -> [UInt8] {
    do { return try readFile(path == "-" ? "/dev/stdin" : path, bytesMax: CommandLineLimits.secretBytesMax) } catch {
      throw CommandFailure("\(path): \(error)")
    }
  }
}
