import Primitives

/// The attribute names available in CEL expressions: Envoy's ("Attributes"), and Istio's for source and destination.
enum AttributeNames {
  /// A map-valued attribute, which is indexed by a key.
  enum Group: Sendable {
    case fields(CommandOperator.Message)
    case labels(isSource: Bool)
  }

  static let groups: [String: Group] = {
    var groups: [String: Group] = [
      "request.headers": .fields(.request), "response.headers": .fields(.response), "response.trailers": .fields(.trailers),
    ]
    for (end, isSource) in ends {
      for middle in ["", "workload."] { groups["\(end).\(middle)labels"] = .labels(isSource: isSource) }
    }
    return groups
  }()

  static let attributes: [String: (node: ExpressionNode, kind: ValueKind)] = {
    var all: [String: (node: ExpressionNode, kind: ValueKind)] = [:]
    for (name, command) in texts { all[name] = (.command(command, .string), .string) }
    for (name, command) in numbers { all[name] = (.command(command, .number), .number) }
    for (name, command) in durations { all[name] = (.command(command, .duration), .duration) }
    all["response.code"] = (.fact(.responseCode), .number)
    all["response.flags"] = (.fact(.responseFlags), .number)
    all["connection.mtls"] = (.fact(.isMutualTLS), .bool)
    for name in ["xds.listener_direction", "listener_direction"] { all[name] = (.direction, .number) }
    for (end, isSource) in ends {
      for (name, fact) in workloadFacts {
        all["\(end).\(name)"] = (.fact(isSource ? .source(fact) : .destination(fact)), .string)
      }
    }
    for (name, fact) in nodeFacts { all["node.metadata.\(name)"] = (.own(fact), .string) }
    let version = ExpressionNode.constant(.string(IstioRelease.version))
    all["node.metadata.ISTIO_VERSION"] = (version, .string)
    for (peer, node) in [("downstream_peer", CallFact.source(.node)), ("upstream_peer", .destination(.node))] {
      all["\(peer).service"] = all["\(peer).canonical_service"]
      // A peer has an Istio version only if its node is known, which means that it is in the mesh.
      all["\(peer).istio_version"] = (.choice(.isPresent(.fact(node)), version, otherwise: .constant(.missing)), .string)
    }
    for (name, fact) in [("host", ServiceFact.host), ("name", .name), ("namespace", .namespace)] {
      all["destination.service.\(name)"] = (.fact(.service(fact)), .string)
    }
    return all
  }()

  /// The attribute at a path, in which `a.b` and `a['b']` are the same.
  static func find(_ names: [String]) -> (node: ExpressionNode, kind: ValueKind)? {
    if let found = attributes[names.joined(separator: ".")] { return found }
    // Try each split into a group of up to three names and a key, such as `request.headers` and `x-user`.
    for (count, key) in names.enumerated().prefix(4) {
      let rest = names[(count + 1)...]
      switch groups[names[..<count].joined(separator: ".")] {
      case .fields(let message) where rest.isEmpty:
        return (.command(.field(message, key.utf8.map(ASCII.lowercased), else: nil, hasQuery: true), .string), .string)
      // In Istio a label is an object with a `value` field, so accept that suffix too.
      case .labels(let isSource) where rest.isEmpty || rest == ["value"]:
        return (.fact(isSource ? .source(.label(key)) : .destination(.label(key))), .string)
      default: continue
      }
    }
    if names.starts(with: ["xds", "node"]) { return find(Array(names.dropFirst())) }
    if names.count == 4, names.starts(with: ["node", "metadata", "LABELS"]) { return (.own(.label(names[3])), .string) }
    if names.starts(with: ["metadata", "filter_metadata"]) { return node(of: .metadata(Array(names.dropFirst(2)))) }
    return names.count > 1 && names[0] == "filter_state" ? filterState(names[1], fields: names[2...]) : nil
  }

  private static func filterState(_ key: String, fields: ArraySlice<String>) -> (node: ExpressionNode, kind: ValueKind)? {
    switch key.trimmingPrefix("wasm.") {
    case "upstream_peer", "downstream_peer": find([String(key.trimmingPrefix("wasm."))] + fields)
    case "io.istio.peer_principal": attributes["source.principal"]
    case "io.istio.local_principal": attributes["destination.principal"]
    default: fields.isEmpty ? node(of: .state(key)) : nil
    }
  }

  private static func node(of value: FilterValue) -> (node: ExpressionNode, kind: ValueKind)? {
    value.mayExist ? (.filterValue(value), .any) : nil
  }

  /// The metadata of a sidecar's xDS node.
  private static let nodeFacts: [(String, WorkloadFact)] = [
    ("NAME", .name), ("WORKLOAD_NAME", .name), ("NAMESPACE", .namespace), ("SERVICE_ACCOUNT", .serviceAccount),
    ("NODE_NAME", .node), ("CLUSTER_ID", .cluster), ("MESH_ID", .trustDomain),
  ]

  /// The names of a call's two ends, each with whether it means the source. The `_peer` names are those of Istio's filters.
  private static let ends = [("source", true), ("downstream_peer", true), ("destination", false), ("upstream_peer", false)]

  private static let workloadFacts: [(String, WorkloadFact)] = [
    ("workload", .name), ("workload.name", .name), ("name", .name), ("namespace", .namespace),
    ("workload.namespace", .namespace), ("node", .node), ("principal", .principal), ("service_account", .serviceAccount),
    ("app", .app), ("version", .version), ("canonical_service", .canonicalService), ("canonical_revision", .canonicalRevision),
    ("revision", .canonicalRevision), ("workload_name", .name), ("cluster", .cluster), ("cluster_id", .cluster),
  ]

  private static func field(_ name: String) -> CommandOperator { .field(.request, Array(name.utf8), else: nil, hasQuery: true) }

  private static let texts: [(String, CommandOperator)] = [
    ("request.path", .path(.current, hasQuery: true)), ("request.url_path", .path(.current, hasQuery: false)),
    ("request.host", field(":authority")), ("request.scheme", field(":scheme")), ("request.method", field(":method")),
    ("request.referer", field("referer")), ("request.useragent", field("user-agent")), ("request.id", field("x-request-id")),
    ("request.protocol", .protocol), ("request.query", .query(isDecoded: false)),
    ("request.time", .time(.started, nil, isLocal: false)),
    ("response.code_details", .responseCodeDetails(keepsBlanks: true)),
    ("source.address", .address(.client, .whole)), ("destination.address", .address(.clientLocal, .whole)),
    ("connection.requested_server_name", .requestedServerName(.serverName, .originalOrCurrent)),
    ("connection.tls_version", .tls(.client, .version)), ("connection.termination_details", .terminationDetails),
    ("connection.transport_failure_reason", .transportFailure),
    ("connection.subject_local_certificate", .certificate(.client, .own, .subject)),
    ("connection.subject_peer_certificate", .certificate(.client, .peer, .subject)),
    ("connection.dns_san_local_certificate", .certificate(.client, .own, .dnsNames)),
    ("connection.dns_san_peer_certificate", .certificate(.client, .peer, .dnsNames)),
    ("connection.uri_san_local_certificate", .certificate(.client, .own, .uris)),
    ("connection.uri_san_peer_certificate", .certificate(.client, .peer, .uris)),
    ("connection.sha256_peer_certificate_digest", .certificate(.client, .peer, .sha256)),
    ("upstream.address", .address(.upstream, .whole)), ("upstream.local_address", .address(.upstreamLocal, .whole)),
    ("upstream.tls_version", .tls(.upstream, .version)), ("upstream.transport_failure_reason", .transportFailure),
    ("upstream.subject_peer_certificate", .certificate(.upstream, .peer, .subject)),
    ("upstream.uri_san_peer_certificate", .certificate(.upstream, .peer, .uris)),
    ("upstream.dns_san_peer_certificate", .certificate(.upstream, .peer, .dnsNames)),
    ("upstream.subject_local_certificate", .certificate(.upstream, .own, .subject)),
    ("upstream.uri_san_local_certificate", .certificate(.upstream, .own, .uris)),
    ("upstream.dns_san_local_certificate", .certificate(.upstream, .own, .dnsNames)),
    ("xds.cluster_name", .upstreamCluster), ("xds.route_name", .routeName),
  ]

  private static let numbers: [(String, CommandOperator)] = [
    ("request.size", .bytesReceived), ("request.total_size", .wireBytes(.clientReceived)), ("response.size", .bytesSent),
    ("response.total_size", .wireBytes(.clientSent)), ("response.grpc_status", .grpcStatus(.number)),
    ("source.port", .address(.client, .port)), ("destination.port", .address(.clientLocal, .port)),
    ("upstream.port", .address(.upstream, .port)), ("upstream.request_attempt_count", .attempts),
    ("connection.id", .connectionID),
  ]

  private static let durations: [(String, CommandOperator)] = [
    ("request.duration", .duration(.requestBegan, .now, .nanoseconds)),
    ("response.backend_latency", .duration(.sendEnded, .responseBegan, .nanoseconds)),
  ]
}
