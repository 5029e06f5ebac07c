import Protobuf

/// An xDS request, either state-of-the-world or delta.
struct DiscoveryRequest: Sendable {
  enum Names: Sendable {
    case all([String])
    case changes(subscribe: [String], unsubscribe: [String], known: [String: String])
  }

  var typeURL: String
  var names: Names
  var nonce = ""
  /// Set in a NACK.
  var error: String?
  /// The client's program and its version; empty in requests without a node.
  var agent = ""
  /// The client has accepted a response of this type, on this stream or an earlier one.
  var hasVersion = false
}

extension DiscoveryRequest {
  init(parsing bytes: [UInt8], isDelta: Bool) throws(ProtobufError) {
    if isDelta {
      let message = try V3.DeltaDiscoveryRequest(parsing: bytes)
      let names = Names.changes(
        subscribe: message.resourceNamesSubscribe, unsubscribe: message.resourceNamesUnsubscribe,
        known: message.initialResourceVersions)
      self.init(typeURL: message.typeUrl, names: names, nonce: message.responseNonce, agent: Self.agent(message.node))
      if message.has(\.errorDetail) { error = message.errorDetail.message }
    } else {
      let message = try V3.DiscoveryRequest(parsing: bytes)
      self.init(
        typeURL: message.typeUrl, names: .all(message.resourceNames), nonce: message.responseNonce,
        agent: Self.agent(message.node))
      hasVersion = !message.versionInfo.isEmpty
      if message.has(\.errorDetail) { error = message.errorDetail.message }
    }
  }

  private static func agent(_ node: V3.Node) -> String {
    if node.userAgentName.isEmpty { return "" }
    let build = node.userAgentBuildVersion.version
    let version =
      node.has(\.userAgentBuildVersion) ? "\(build.majorNumber).\(build.minorNumber).\(build.patch)" : node.userAgentVersion
    return String("\(node.userAgentName) \(version)".prefix(XDSLimits.textMax))
  }
}
