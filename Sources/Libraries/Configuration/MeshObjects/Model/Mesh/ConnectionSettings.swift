import SnapshotModel

/// `defaultConfig.connectionSettings`. Gateways honour the settings for header names and slashes; buffers, timeouts and
/// connection limits come from the node's own settings.
struct ConnectionSettings {
  let underscores: HeadersWithUnderscores
  let slashes: [ListenerSetting]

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

  /// - Parameter isOfGateway: the settings are those of one Gateway, and are not meant for workloads too.
  init(_ fields: inout Fields, isOfGateway: Bool) {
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
        "of this profile, gateways follow the rules for underscores and slashes; times, sizes and numbers are the node's own")
    }
    slashes = Self.slashes(&fields, isEdge: profile == .edge, isOfGateway: isOfGateway)
    for name in Self.numbers where fields.int(name, in: 0...Int(Int32.max)) != nil { fields.noteLimit(name) }
    for name in Self.times where fields.duration(name, min: .zero) != nil { fields.noteLimit(name) }
  }

  private static func slashes(_ fields: inout Fields, isEdge: Bool, isOfGateway: Bool) -> [ListenerSetting] {
    let written: ListenerSetting.EscapedSlashes? =
      switch fields.name("httpPathWithEscapedSlashesAction") as EscapedSlashes? {
      case .keep: .keep
      case .reject: .reject
      case .redirect: .redirect
      case .forward: .unescape
      case .unspecified, nil: nil
      }
    let merges: Bool? = fields.bool("httpMergeSlashes")
    let changes: [(name: String, isAsked: Bool)] = [
      ("httpPathWithEscapedSlashesAction", written != nil && written != .keep), ("httpMergeSlashes", merges == true),
    ]
    for (name, isAsked) in changes where isAsked && !isOfGateway {
      fields.report.notEnforced(fields.path / name, "only gateways follow it; for workloads, set the mesh's pathNormalization")
    }
    var settings: [ListenerSetting] = merges ?? isEdge ? [.mergesSlashes] : []
    let action: ListenerSetting.EscapedSlashes? = written ?? (isEdge ? .redirect : nil)
    // `keep` is the default, so it needs a setting only at a Gateway, where it overrides the mesh's action.
    if let action, action != .keep || isOfGateway { settings.append(.escapedSlashes(action)) }
    return settings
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
