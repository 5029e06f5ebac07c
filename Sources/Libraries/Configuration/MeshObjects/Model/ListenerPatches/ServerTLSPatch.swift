import SnapshotModel

extension PatchTranslation {
  static let serverTLS = PatchTranslation(
    .value(of: [.filterChain]) { patch, value in
      guard patch.operation.merges, patch.match.holds(in: .gateway) else { return nil }
      let before = value.report
      let parameters = value.message("transport_socket") { socket -> TLSParameters? in
        socket.ignore("name")
        return socket.typedConfig("typed_config") { context in
          context.message("common_tls_context") { common in common.message("tls_params") { $0.tlsParameters() } }
        }
      }
      // If nothing was translated, drop the per-field findings: the patch is reported as a whole.
      if parameters == nil, !value.report.hasErrors { value.report = before }
      return parameters.map { ListenerPatch([.tls($0)]) }
    },
    rows: Row(
      purpose: "TLS versions, ciphers and curves of a gateway", patch: "`FILTER_CHAIN`, `MERGE` into `transport_socket`",
      translated: "`tls_params`, in the place of the Gateway's own"))
}

extension Fields {
  fileprivate mutating func tlsParameters() -> TLSParameters {
    var parameters = TLSParameters()
    parameters.needsTLS13 = isTLS13("tls_minimum_protocol_version")
    parameters.allowsTLS13 = isTLS13("tls_maximum_protocol_version")
    // BoringSSL writes suites of equal preference as [A|B].
    parameters.cipherSuites = strings(spelling("cipher_suites")).flatMap { $0.split { "[|]".contains($0) }.map(String.init) }
    parameters.curves = strings(spelling("ecdh_curves"))
    return parameters
  }

  private mutating func isTLS13(_ snake: String) -> Bool? {
    let version = envoyChoice(snake, ["TLS_AUTO", "TLSV1_0", "TLSV1_1", "TLSV1_2", "TLSV1_3"])
    guard let version, version != "TLS_AUTO" else { return nil }
    if version < "TLSV1_2" { report.notEnforced(path / spelling(snake), "TLS below 1.2 is not served") }
    return version == "TLSV1_3"
  }
}
