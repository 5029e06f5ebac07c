import SnapshotModel

/// `defaultConfig.connectionSettings`. The header name settings are honoured; buffers, timeouts and connection limits come from
/// the node's own settings.
struct ConnectionSettings: FieldDecodable {
  let underscores: HeadersWithUnderscores

  private enum Profile: String, CaseIterable {
    case sidecar = "SIDECAR"
    case edge = "EDGE"
  }
  private enum Underscores: String, CaseIterable {
    case unspecified = "HEADERS_WITH_UNDERSCORES_UNSPECIFIED"
    case allow = "HEADERS_WITH_UNDERSCORES_ALLOW"
    case reject = "HEADERS_WITH_UNDERSCORES_REJECT_REQUEST"
    case drop = "HEADERS_WITH_UNDERSCORES_DROP_HEADER"
  }
  private enum EscapedSlashes: String, CaseIterable {
    case unspecified = "PATH_WITH_ESCAPED_SLASHES_UNSPECIFIED"
    case keep = "KEEP_UNCHANGED"
    case reject = "REJECT_REQUEST"
    case redirect = "UNESCAPE_AND_REDIRECT"
    case forward = "UNESCAPE_AND_FORWARD"
  }

  init(_ fields: inout Fields) {
    let profile: Profile? = fields.name("profile")
    switch fields.name("httpHeadersWithUnderscoresAction") as Underscores? {
    case .allow: underscores = .allow
    case .reject: underscores = .reject
    case .drop: underscores = .drop
    case .unspecified, nil: underscores = profile == .edge ? .reject : .allow
    }
    if profile == .edge {
      fields.report.notEnforced(
        fields.path / "profile",
        "of this profile, gateways refuse header names with underscores; times, sizes and numbers are the node's own")
    }
    let slashes: EscapedSlashes? = fields.name("httpPathWithEscapedSlashesAction")
    let merges = fields.bool("httpMergeSlashes")
    for (name, isWritten) in [
      ("httpPathWithEscapedSlashesAction", slashes != nil && slashes != .unspecified && slashes != .keep),
      ("httpMergeSlashes", merges == true),
    ] where isWritten { fields.report.notEnforced(fields.path / name, "the mesh's pathNormalization says it for all paths") }
    for name in Self.numbers where fields.int(name, in: 0...Int(Int32.max)) != nil { fields.noteLimit(name) }
    for name in Self.times where fields.duration(name, min: .zero) != nil { fields.noteLimit(name) }
  }

  private static let numbers = [
    "listenerPerConnectionBufferLimitBytes", "clusterPerConnectionBufferLimitBytes", "httpMaxConcurrentStreams",
    "http2InitialStreamWindowSize", "http2InitialConnectionWindowSize", "listenerConnectionLimit",
    "globalDownstreamConnectionLimit",
  ]
  private static let times = [
    "httpIdleTimeout", "httpMaxConnectionDuration", "httpDrainTimeout", "httpRequestTimeout", "httpRequestHeadersTimeout",
    "httpStreamIdleTimeout", "httpMaxStreamDuration",
  ]
}

extension Fields {
  fileprivate mutating func noteLimit(_ name: String) {
    report.notEnforced(path / name, "the limits of a node are its own: `limits` in cluster.json")
  }
}
