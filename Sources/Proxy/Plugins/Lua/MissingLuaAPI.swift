import Primitives

/// Names that scripts can use in Envoy and not here. A script that stops at one would have run on in Envoy, perhaps to a refusal.
package enum MissingLuaAPI {
  private static let methods = [
    "connectionStreamInfo", "setUpstreamOverrideHost", "filterContext", "virtualHost", "route", "stats", "setHttp1ReasonPhrase",
    "virtualClusterName", "dynamicTypedMetadata", "filterState", "drainConnectionUponCompletion", "peerCertificateValidated",
    "serialNumberPeerCertificate", "issuerPeerCertificate", "parsedSubjectPeerCertificate",
    "urlEncodedPemEncodedPeerCertificate",
    "urlEncodedPemEncodedPeerCertificateChain", "oidsPeerCertificate", "oidsLocalCertificate", "validFromPeerCertificate",
    "expirationPeerCertificate", "sessionId", "ciphersuiteId", "ciphersuiteString", "sha256PeerCertificateIssuerDigest",
    "serialNumberPeerCertificateIssuer",
  ]
  // The sandbox leaves these out.
  private static let systemFunctions = ["getenv", "execute", "exit", "remove", "rename", "tmpname", "setlocale"]
  private static let libraries = ["io", "debug", "package", "jit"]
  private static let functions = ["load", "loadstring", "loadfile", "dofile", "getfenv", "setfenv", "collectgarbage", "module"]

  /// Only a script that responds by itself can refuse a request.
  package static func isGuard(_ source: String) -> Bool { source.contains("respond") }

  /// The missing names in a script's text, comments included.
  package static func names(in source: String) -> [String] {
    let prefixes = libraries.map { "\($0)." }
    let words = source.split { !($0.isLetter || $0.isNumber || "_.:".contains($0)) }
    let used = words.compactMap { word -> String? in
      if let method = word.lastIndex(of: ":").map({ String(word[$0...].dropFirst()) }), methods.contains(method) {
        return method
      }
      let isSystem = word.hasPrefix("os.") && systemFunctions.contains(String(word.dropFirst(3)))
      return isSystem || prefixes.contains { word.hasPrefix($0) && word != $0 } ? String(word) : nil
    }
    return Set(used).sorted()
  }

  /// Whether LuaJIT's message is about a missing name.
  static func isCause(of error: String) -> Bool {
    error.contains("no module ")
      || [methods, systemFunctions, libraries, functions].joined().contains { error.contains("'\($0)' (a nil value)") }
  }
}
