import MeshObjects

/// Leaves out the values of a configuration object unless they are known to be harmless: any header, parameter or setting of a
/// plug-in may be a credential, whatever it is called.
enum ObjectRedaction {
  static func hidden(_ object: YAMLNode) -> YAMLNode { Redaction.hidden(hidden(object, at: [])) }

  /// - Parameter path: the keys above the node; lists add none.
  private static func hidden(_ node: YAMLNode, at path: [String]) -> YAMLNode {
    func made(_ value: YAMLNode.Value) -> YAMLNode { YAMLNode(value, at: node.position) }
    switch node.value {
    case .null, .bool: return node
    case .int, .double: return path.contains(where: freeForm.contains) ? made(.string(Redaction.mark)) : node
    case .string(let text):
      // The mesh's ConfigMap holds its settings as YAML within a string, which is redacted field by field.
      if path == ["data", "mesh"], let settings = YAMLParser.parse(Array(text.utf8)).documents.first {
        return made(.string(hidden(settings, at: ["mesh"]).yaml))
      }
      return isHarmless(at: path) ? node : made(.string(Redaction.mark))
    case .sequence(let items): return made(.sequence(items.map { hidden($0, at: path) }))
    case .mapping(let entries):
      return made(
        .mapping(
          entries.map { entry in
            // In a policy's `when` condition, `key` says what the values are. Identities and addresses may be shown.
            let isHarmlessCondition = path.last == "when" && namesIdentityOrAddress(node["key"])
            let value = isHarmlessCondition ? entry.value : hidden(entry.value, at: path + [entry.key])
            return YAMLEntry(key: entry.key, position: entry.position, value: value)
          }))
    }
  }

  private static func namesIdentityOrAddress(_ key: YAMLNode?) -> Bool {
    guard case .string(let text)? = key?.value else { return false }
    return ["source.", "remote.", "destination.", "connection."].contains(where: text.hasPrefix)
  }

  /// Whether the string at this path may be shown: its field or its parent is listed as safe, and it lies neither in a
  /// free-form field nor among the values of headers or query parameters.
  private static func isHarmless(at path: [String]) -> Bool {
    guard let key = path.last else { return false }
    let parent = path.dropLast().last ?? ""
    if path.contains(where: freeForm.contains) { return false }
    // Keys here are user-chosen, so `name` may be a header. It is a schema field only in the Gateway API's list items.
    if ["set", "add", "headers", "queryParams", "withoutHeaders"].contains(parent) {
      return ["name", "type"].contains(key) && path.contains("rules")
    }
    if path.dropLast().contains(where: ["headers", "queryParams", "withoutHeaders"].contains) { return key == "remove" }
    return fields.contains(key) || harmlessParents.contains(parent)
  }

  /// Free-form fields, in which a key's name does not show whether its value is harmless.
  private static let freeForm: Set<String> = [
    "annotations", "data", "stringData", "binaryData", "pluginConfig", "typed_config", "typedConfig", "typed_per_filter_config",
    "typedPerFilterConfig", "proxyMetadata", "environmentVariables", "includeAdditionalHeadersInCheck", "contextExtensions",
  ]

  /// Fields of which all members are harmless: labels, and matches of the parts of a URL other than its query.
  private static let harmlessParents = words(
    """
    labels matchLabels selector sourceLabels uri authority method scheme path allowOrigins timeouts ports
    """)

  /// Fields that are safe to show: they hold names, addresses, paths, times or API keywords.
  private static let fields = words(
    """
    apiVersion kind group name namespace namespaces notNamespaces creationTimestamp resourceVersion uid type
    host hosts notHosts hostname hostnames authority sni sniHosts subjectAltNames externalName targetHost domain service services
    address addresses addressType bind ip clusterIP clusterIPs ipFamilies ipFamilyPolicy destinationSubnets ipBlocks notIpBlocks
    remoteIpBlocks notRemoteIpBlocks defaultEndpoint locality network zone from to failoverPriority
    port ports notPorts targetPort protocol appProtocol subset gateways exportTo sourceNamespace sectionName
    gatewayClassName ingressClassName controller controllerName location resolution captureMode sessionAffinity
    path paths notPaths pathType pathPrefix uri replaceFullPath replacePrefixMatch scheme method methods notMethods
    action mode principals notPrincipals requestPrincipals notRequestPrincipals serviceAccount serviceAccounts notServiceAccounts
    trustDomain trustDomains notTrustDomains trustDomainAliases rootNamespace key operator
    issuer audiences jwksUri spiffeBundleUrl presence header claim fromParams fromCookies outputPayloadToHeader
    credentialName credentialNames secretName serverCertificate clientCertificate caCertificates caCrl
    minProtocolVersion maxProtocolVersion cipherSuites ecdhCurves
    timeout perTryTimeout retryOn backoff fixedDelay grpcStatus connectTimeout idleTimeout maxConnectionDuration interval time ttl
    baseEjectionTime duration maxAge simple h2UpgradePolicy httpHeaderName httpQueryParameterName
    allowMethods allowHeaders exposeHeaders remove includeRequestHeadersInCheck headersToUpstreamOnAllow
    headersToDownstreamOnAllow headersToDownstreamOnDeny statusOnError
    url sha256 imagePullPolicy pluginName phase failStrategy applyTo context operation filterClass proxyVersion
    metric accessLogFile accessLogEncoding normalization
    """)

  private static func words(_ text: String) -> Set<String> { Set(text.split(whereSeparator: \.isWhitespace).map(String.init)) }
}
