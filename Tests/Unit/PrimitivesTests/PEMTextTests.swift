import Primitives
import Testing

struct PEMTextTests {
  private static let first: String = block("CERTIFICATE", String(repeating: "A", count: 64) + "\nQUI=")
  private static let second: String = block("CERTIFICATE", "QkJC")
  private static let key: String = block("EC PRIVATE KEY", "S0VZ")
  private static let chain: String = first + second

  private static func block(_ label: String, _ body: String) -> String {
    "-----BEGIN \(label)-----\n\(body)\n-----END \(label)-----\n"
  }

  private func problem(_ text: String, _ kind: PEMText.Kind = .certificate) -> PEMProblem? {
    PEMText(Array(text.utf8)).problem(wanting: kind)
  }

  @Test func `however a chain was saved, it is the same`() {
    let chain: String = Self.chain
    let texts: [String] = [
      chain, "\u{FEFF}\(Self.first)\u{FEFF}\(Self.second)", chain.replacing("\n", with: "\r\n"),
      chain.replacing("\n", with: "\r"), chain.replacing("\n", with: " \t\n\n    "), chain.replacing("\n", with: " "),
      chain.replacing("\n", with: ""), "\(Self.first.dropLast())\u{FEFF}\(Self.second)",
      chain.replacing("\n", with: "\u{A0}\n"),
      "subject=CN = Müller\n\(Self.first)--- next ---\n\(Self.key)\(Self.second)keep this safe",
    ]
    var files: [[UInt8]] = texts.map { Array($0.utf8) }
    let little: [UInt8] = chain.utf8.flatMap { [$0, 0] }
    let big: [UInt8] = chain.utf8.flatMap { [0, $0] }
    let latin: [UInt8] = [0xEF, 0xBB, 0xBF] + Array(chain.utf8) + [0xFC]
    files += [[0xFF, 0xFE] + little, [0xFE, 0xFF] + big, little, big, latin]
    for (number, file) in files.enumerated() {
      #expect(PEMText(file).problem(wanting: .certificate) == nil, "form \(number)")
      #expect(PEMText(file).text(of: .certificate) == Array(chain.utf8), "form \(number)")
    }
  }

  @Test func `a block that is commented out stays out`() {
    let commented: String = Self.first.split(separator: "\n").map { "# \($0)\n" }.joined()
    #expect(PEMText(Array((commented + Self.second).utf8)).inline == Self.second)
    #expect(PEMText(Array("#\(Self.chain)".utf8)).inline == Self.second)
  }

  @Test func `what is not the wanted PEM is told apart`() {
    #expect(PEMText([0x30, 0x82, 0x01, 0x0A]).problem(wanting: .privateKey) == .binary(wanted: .privateKey))
    #expect(problem("") == .noBlock(wanted: .certificate))
    #expect(problem(Self.key) == .otherKind(.privateKey, wanted: .certificate))
    #expect(problem(Self.block("PKCS7", "QkJC")) == .otherLabel("PKCS7", wanted: .certificate))
    #expect(problem(String(Self.chain.dropLast(27))) == .damaged(.certificate, number: 2))
    #expect(problem(Self.chain.replacing("QUI=", with: "Q-I…")) == .damaged(.certificate, number: 1))
    #expect(problem("-----BEGIN CERTIFICATE-----\nQUFB\n" + Self.second) == .damaged(.certificate, number: 1))
    let traditional: String = Self.block("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nS0VZ")
    #expect(problem(traditional, .privateKey) == .encrypted)
    #expect(problem(traditional + Self.first) == nil)
    #expect(PEMText(Array(traditional.utf8)).inline == traditional)
  }
}
