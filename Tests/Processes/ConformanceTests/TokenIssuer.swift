import FoundationEssentials
import TestSupport

/// An OpenID provider that signs tokens with a library that is not ours.
@BlockingThread
final class TokenIssuer {
  nonisolated static let python = PythonPeer.interpreter(with: "authlib")

  let url: String
  private let process: RunningProcess
  private let visitor: Visitor

  init(directory: String) throws {
    let log = "\(directory)/issuer.log"
    let process = try RunningProcess([Self.python ?? "", PythonPeer.script("token_issuer"), "127.0.0.1"], log: log)
    url = try eventually("the issuer to say where it is; its output is in \(log)") {
      process.output.split(separator: "\n").first { $0.hasPrefix("http://localhost:") }.map(String.init)
    }
    self.process = process
    visitor = Visitor(address: "127.0.0.1", port: UInt16(url.split(separator: ":").last ?? "") ?? 0)
  }

  func token(for subject: String, groups: String? = nil) throws -> String {
    try visitor.get("/token?sub=\(subject)" + (groups.map { "&groups=\($0)" } ?? "")).text
  }

  /// From now on, tokens are signed by another key.
  func rotate() throws { _ = try visitor.get("/rotate") }

  func stop() { process.kill() }
}
