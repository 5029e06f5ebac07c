import Cluster
import Glibc
import Networking
import Primitives
import TestSupport
import Testing

/// An operator's authority, in files as people save them.
@Suite(.enabled(if: Installed.openssl, "openssl is missing")) struct OperatorCATests {
  private let made: AuthorityFiles
  /// Read anew each time: cases make certificates of their own, which are valid from that second on.
  private var now: Int64 { Int64(time(nil)) }
  private let clean: [String: [UInt8]]

  init() throws {
    made = try AuthorityFiles(in: makeTemporaryDirectory())
    var files: [String: [UInt8]] = [:]
    for file in OperatorCA.File.allCases { files[file.rawValue] = Array(text(of: made.path(file.rawValue)).utf8) }
    clean = files
  }

  private func changed(_ file: OperatorCA.File, _ change: (String) -> [UInt8]) -> [String: [UInt8]] {
    var files = clean
    files[file.rawValue] = change(String(decoding: files[file.rawValue] ?? [], as: UTF8.self))
    return files
  }

  private func refusal(_ files: [String: [UInt8]], later: Int64 = 0) -> String {
    do {
      _ = try OperatorCA(files: files, now: now + later)
      return ""
    } catch { return error.description }
  }

  @Test func `what it signs leads to its root and does not outlast it`() throws {
    let authority = try OperatorCA(files: clean, now: now)
    let identity = try SPIFFEID(parsing: "spiffe://cluster.local/ns/shop/sa/api")
    let request = try CertificateSigningRequest.make(key: .generate(), identity: identity)
    let chain = try authority.issue(for: request, identity: identity, now: now, lifetime: .seconds(400 * 86_400), mark: nil)
    let bundle = try TrustBundle(trustDomain: "cluster.local", authorities: authority.roots, version: 1)
    #expect(try bundle.verify(chain: chain, at: now, as: .client) == identity)
    #expect(chain.count == 3 && chain.allSatisfy { $0.notAfter >= chain[0].notAfter } && authority.hasIssued(chain[0]))
  }

  @Test func `files as editors and other programs save them are the same authority`() throws {
    let id = try OperatorCA(files: clean, now: now).id
    let forms: [(String, (String) -> [UInt8])] = [
      ("with a byte-order mark", { [0xEF, 0xBB, 0xBF] + Array($0.utf8) }),
      ("with CRLF", { Array($0.replacing("\n", with: "\r\n").utf8) }),
      ("in UTF-16", { [0xFF, 0xFE] + $0.utf16.flatMap { [UInt8(truncatingIfNeeded: $0), UInt8($0 >> 8)] } }),
      ("indented", { Array($0.split(separator: "\n").map { "    \($0)\n" }.joined().utf8) }),
      ("with text around it", { Array("Bag Attributes\n  friendlyName: Müller\n\n\($0)\nkeep this safe\n".utf8) }),
      ("without an end of line", { Array($0.dropLast().utf8) }),
      ("in one line", { Array($0.replacing("\n", with: " ").utf8) }),
      ("joined without ends of line", { Array($0.replacing("-----\n-----", with: "----------").utf8) }),
    ]
    for file in OperatorCA.File.allCases {
      for (form, change) in forms {
        #expect(refusal(changed(file, change)) == "", "\(file.rawValue) \(form)")
        #expect(try OperatorCA(files: changed(file, change), now: now).id == id, "\(file.rawValue) \(form)")
      }
    }
    // In any order, and with the signing certificate or without.
    for parts in [["root", "middle"], ["middle"], ["middle", "ca"]] {
      let chain = parts.map { text(of: made.path("\($0).crt")) }.joined()
      #expect(refusal(changed(.chain) { _ in Array(chain.utf8) }) == "", "\(parts)")
    }
  }

  /// The files of an authority under a root, with certificates of these paddings from the root downwards.
  private func chain(padded paddings: [Int]) throws -> [String: [UInt8]] {
    let names = paddings.indices.map { "level\($0)" }
    for (level, padding) in paddings.enumerated() {
      try made.make(names[level], "/CN=Level \(level)", by: level == 0 ? nil : names[level - 1], padding: padding)
    }
    func content(_ name: String) -> [UInt8] { Array(text(of: made.path(name)).utf8) }
    let last = names[names.count - 1]
    return [
      "ca-cert.pem": content("\(last).crt"), "ca-key.pem": content("\(last).key"), "root-cert.pem": content("level0.crt"),
      "cert-chain.pem": names.flatMap { content("\($0).crt") },
    ]
  }

  @Test func `an authority that nodes could not show each other is refused`() throws {
    for paddings in [[4500], [4500, 0], [0, 4500], [0, 4500, 0]] {
      #expect(refusal(try chain(padded: paddings)).contains("nodes exchange only those of up to 4096"), "\(paddings)")
    }
    #expect(refusal(try chain(padded: [0, 3500, 3500, 3500, 3500])).contains("use a shorter chain"))
    var fitting = try chain(padded: [3500, 3500, 3500, 3500])
    #expect(refusal(fitting) == "")
    try made.make("unrelated", "/CN=Unrelated", padding: 4500)
    fitting["root-cert.pem", default: []] += text(of: made.path("unrelated.crt")).utf8
    #expect(refusal(fitting) == "")
  }

  @Test func `what cannot be used is named with its cause`() throws {
    try made.make("other", "/CN=Other")
    try made.make("server", "/CN=server", by: "middle", isAuthority: false)
    func content(_ name: String) -> [UInt8] { Array(text(of: made.path(name)).utf8) }
    let key = "ca-key.pem: it is not the key of the certificate in ca-cert.pem"
    #expect(refusal(changed(.key) { _ in content("other.key") }) == key)
    #expect(refusal(changed(.key) { _ in content("ca.crt") }).contains("it holds a certificate"))
    #expect(refusal(changed(.certificate) { _ in content("ca.key") }).contains("it holds a private key"))
    #expect(
      refusal(changed(.certificate) { _ in content("server.crt") }).contains("CN=server is not that of an authority")
    )
    let der = try Certificate.parse(pem: content("ca.crt"))[0].der
    #expect(refusal(changed(.certificate) { _ in der }).contains("openssl x509 -inform der"))
    #expect(refusal(changed(.key) { _ in [] }).contains("ca-key.pem is missing"))
    #expect(refusal(changed(.chain) { _ in [] }).contains("cert-chain.pem is not complete: the certificate of CN=Middle"))
    #expect(refusal(changed(.root) { _ in content("other.crt") }).contains("cert-chain.pem is not complete"))
    #expect(refusal(clean, later: 40 * 86_400).contains("ca-cert.pem: the certificate of"))
    #expect(refusal(clean, later: -86_400).contains("not valid yet"))
    let encrypted = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nMIIB\n-----END ENCRYPTED PRIVATE KEY-----\n"
    #expect(refusal(changed(.key) { _ in Array(encrypted.utf8) }).contains("without a passphrase"))
  }
}
