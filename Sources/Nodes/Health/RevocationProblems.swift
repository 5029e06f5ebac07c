import Networking
import Primitives
import Problems
import SnapshotModel

/// Reports the revocation lists of gateways that refuse every client, or soon will.
enum RevocationProblems {
  static func of(_ listeners: [GatewayListener], files: TLSFiles, at now: Int64) -> [Problem] {
    var servers: [ServerTLS.Authorities: [String]] = [:]
    for listener in listeners {
      guard let tls = listener.role.terminated, tls.clientCertificate != .notAsked else { continue }
      for source in [tls.authorities, tls.revocations].compactMap(\.self) {
        servers[source, default: []].append(listener.server)
      }
    }
    return servers.compactMap { problem(of: $0.key, at: $0.value.min() ?? "", files: files, now: now) }.sorted {
      $0.text < $1.text
    }
  }

  private static func problem(of source: ServerTLS.Authorities, at server: String, files: TLSFiles, now: Int64) -> Problem? {
    let subject: String = "the revocation list for clients of Gateway \(server)"
    let lists: [RevocationList]
    let remedy: String
    switch source {
    case .file(let path):
      // The proxy reports a file that it cannot use.
      lists = (try? RevocationList.among(authorities: files.pem(path))) ?? []
      remedy = "put a current list into \(path)"
    case .material(let pem):
      guard let found = try? RevocationList.among(authorities: pem) else {
        return Problem(
          .certificateInvalid, "\(subject) cannot be read, so every client is refused",
          remedy: "apply it as PEM; openssl crl -inform DER converts it")
      }
      lists = found
      remedy = "apply a current list"
    }
    guard let (from, until) = lists.compactMap(\.validity).min(by: { $0.until < $1.until }) else { return nil }
    let end: String = UTCTime.text(seconds: until)
    if now >= until {
      return Problem(.certificateInvalid, "\(subject) expired at \(end), so its CA's clients are refused", remedy: remedy)
    }
    // CAs replace their lists well before the last tenth of a list's life.
    guard until - now < (until - from) / 10 else { return nil }
    return Problem(.certificateExpiring, "\(subject) ends at \(end), and its CA's clients are refused then", remedy: remedy)
  }
}
