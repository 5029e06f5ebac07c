/// What a scraper knows of a metric before it has any series.
public struct Metric: Sendable {
  public typealias Key = KeyPath<MetricCatalogue, Metric>

  public static let catalogue: MetricCatalogue = MetricCatalogue()

  public let kind: MetricKind
  public let name: String
  public let help: String
  public let labelNames: [String]

  fileprivate init(_ kind: MetricKind, _ name: String, _ help: String, by labelNames: [String] = []) {
    self.kind = kind
    self.name = name
    self.help = help
    self.labelNames = labelNames
  }
}

/// Every metric with a fixed name. They are stored properties, so that tests can list them with a `Mirror`.
public struct MetricCatalogue: Sendable {
  public let envoyClusterRatelimitError: Metric = Metric(
    .counter, "envoy_cluster_ratelimit_error", "Requests for which nobody could say whether they were within their limits.",
    by: ["domain"])
  public let envoyClusterRatelimitFailureModeAllowed: Metric = Metric(
    .counter, "envoy_cluster_ratelimit_failure_mode_allowed", "Those of them that were let through.", by: ["domain"])
  public let envoyClusterRatelimitOk: Metric = Metric(
    .counter, "envoy_cluster_ratelimit_ok", "Requests within the rate limits of the whole mesh.", by: ["domain"])
  public let envoyClusterRatelimitOverLimit: Metric = Metric(
    .counter, "envoy_cluster_ratelimit_over_limit", "Requests refused by a rate limit of the whole mesh.", by: ["domain"])
  public let istioBuild: Metric = Metric(.gauge, "istio_build", "Version of the component.", by: ["component", "tag"])
  public let istioRequestBytes: Metric = Metric(
    .histogram, "istio_request_bytes", "Bytes of requests with headers.", by: StandardLabels.http)
  public let istioRequestDurationMilliseconds: Metric = Metric(
    .histogram, "istio_request_duration_milliseconds", "Time from the first request byte to the last response byte.",
    by: StandardLabels.http)
  public let istioRequestMessagesTotal: Metric = Metric(
    .counter, "istio_request_messages_total", "gRPC messages from clients.", by: StandardLabels.http)
  public let istioRequestsTotal: Metric = Metric(
    .counter, "istio_requests_total", "Requests by source, destination and response.", by: StandardLabels.http)
  public let istioResponseBytes: Metric = Metric(
    .histogram, "istio_response_bytes", "Bytes of responses with headers.", by: StandardLabels.http)
  public let istioResponseMessagesTotal: Metric = Metric(
    .counter, "istio_response_messages_total", "gRPC messages from servers.", by: StandardLabels.http)
  public let istioTCPConnectionsClosedTotal: Metric = Metric(
    .counter, "istio_tcp_connections_closed_total", "Opaque connections closed.", by: StandardLabels.tcp)
  public let istioTCPConnectionsOpenedTotal: Metric = Metric(
    .counter, "istio_tcp_connections_opened_total", "Opaque connections opened.", by: StandardLabels.tcp)
  public let istioTCPReceivedBytesTotal: Metric = Metric(
    .counter, "istio_tcp_received_bytes_total", "Bytes received from clients on opaque connections.", by: StandardLabels.tcp)
  public let istioTCPSentBytesTotal: Metric = Metric(
    .counter, "istio_tcp_sent_bytes_total", "Bytes sent to clients on opaque connections.", by: StandardLabels.tcp)
  public let meshACMECertificateExpiryTimestampSeconds: Metric = Metric(
    .gauge, "mesh_acme_certificate_expiry_timestamp_seconds", "When the certificate ends, in Unix time.",
    by: ["namespace", "name"])
  public let meshACMECertificateFailedOrders: Metric = Metric(
    .gauge, "mesh_acme_certificate_failed_orders", "Orders in a row that have failed.", by: ["namespace", "name"])
  public let meshACMECertificateReady: Metric = Metric(
    .gauge, "mesh_acme_certificate_ready", "1 while the Secret holds a valid certificate for the names.",
    by: ["namespace", "name"])
  public let meshACMECertificateRenewalTimestampSeconds: Metric = Metric(
    .gauge, "mesh_acme_certificate_renewal_timestamp_seconds", "When its renewal is due, in Unix time.",
    by: ["namespace", "name"])
  public let meshActorCallDurationSeconds: Metric = Metric(
    .histogram, "mesh_actor_call_duration_seconds", "Time from the arrival of such a call to its reply.",
    by: ["actor", "function", "result"])
  public let meshActorCallsTotal: Metric = Metric(
    .counter, "mesh_actor_calls_total", "Calls of other nodes that this node's actors have answered.",
    by: ["actor", "function", "result"])
  public let meshActsDeniedTotal: Metric = Metric(
    .counter, "mesh_acts_denied_total", "Acts refused for lack of a right.", by: ["asker"])
  public let meshApplicationMetricsUp: Metric = Metric(
    .gauge, "mesh_application_metrics_up", "1 where an application's metrics are on this page.",
    by: ["app", "namespace", "pod", "version"])
  public let meshAuditLinesDroppedTotal: Metric = Metric(
    .counter, "mesh_audit_lines_dropped_total", "Lines that the audit log could not take.")
  public let meshAuditLinesTotal: Metric = Metric(.counter, "mesh_audit_lines_total", "Lines written into the audit log.")
  public let meshAuthorizationDryRunTotal: Metric = Metric(
    .counter, "mesh_authorization_dry_run_total", "Calls as dry-run authorization policies would have decided on them.",
    by: ["policy_namespace", "policy", "action", "result"])
  public let meshCertificateExpiryTimestampSeconds: Metric = Metric(
    .gauge, "mesh_certificate_expiry_timestamp_seconds",
    "When a certificate that this node shows or trusts ends, in Unix time.", by: ["kind", "name", "serial"])
  public let meshCompressionAvailable: Metric = Metric(
    .gauge, "mesh_compression_available", "1 where this host has the library of a coding that a policy offers.", by: ["coding"])
  public let meshConfigurationRevision: Metric = Metric(
    .gauge, "mesh_configuration_revision", "Configuration revision known to this node.")
  public let meshDiskAvailableBytes: Metric = Metric(
    .gauge, "mesh_disk_available_bytes", "Bytes that the data directory can still take.")
  public let meshFilterFailuresTotal: Metric = Metric(
    .counter, "mesh_filter_failures_total", "Failures of plug-ins, scripts and external processors.",
    by: ["workload_namespace", "workload", "filter"])
  public let meshGossipRefusedTotal: Metric = Metric(
    .counter, "mesh_gossip_refused_total",
    "Gossip that was not used: sealed with no accepted key, seen before, not readable, or not credible.", by: ["reason"])
  public let meshLogLinesDroppedTotal: Metric = Metric(
    .counter, "mesh_log_lines_dropped_total", "Lines that any log of the node could not take.")
  public let meshLoginEventsTotal: Metric = Metric(
    .counter, "mesh_login_events_total", "What the logins of gateways did with requests.", by: ["policy", "event"])
  public let meshLoginWorking: Metric = Metric(
    .gauge, "mesh_login_working", "0 while status names a problem of this login.", by: ["policy"])
  public let meshMembers: Metric = Metric(.gauge, "mesh_members", "Members by state, as this node sees them.", by: ["state"])
  public let meshMembersAlive: Metric = Metric(.gauge, "mesh_members_alive", "Members that are alive.")
  public let meshMovingAddressClaim: Metric = Metric(
    .gauge, "mesh_moving_address_claim", "The holder's claim, which rises with each move.", by: ["address"])
  public let meshMovingAddressHeld: Metric = Metric(
    .gauge, "mesh_moving_address_held", "1 where this node holds the address.", by: ["address"])
  public let meshMovingAddressStandby: Metric = Metric(
    .gauge, "mesh_moving_address_standby", "Live nodes that could take the address.", by: ["address"])
  public let meshMovingAddressUsable: Metric = Metric(
    .gauge, "mesh_moving_address_usable", "1 while a live node holds the address and knows of no problem.", by: ["address"])
  public let meshNodeReady: Metric = Metric(.gauge, "mesh_node_ready", "1 while the node can carry traffic.")
  public let meshProblems: Metric = Metric(
    .gauge, "mesh_problems", "Problems that top shows. Each is counted on the node that reports it.",
    by: ["code", "level", "service", "node"])
  public let meshProxyConnections: Metric = Metric(
    .gauge, "mesh_proxy_connections", "Client connections open now.", by: ["worker"])
  public let meshProxyConnectionsEvictedTotal: Metric = Metric(
    .counter, "mesh_proxy_connections_evicted_total", "Idle connections closed to make room for others.")
  public let meshProxyConnectionsRefusedTotal: Metric = Metric(
    .counter, "mesh_proxy_connections_refused_total", "Connections closed at once: the node has all that it may have.")
  public let meshProxyHandshakeFailuresTotal: Metric = Metric(
    .counter, "mesh_proxy_handshake_failures_total", "TLS handshakes that failed.")
  public let meshProxyHandshakesResumedTotal: Metric = Metric(
    .counter, "mesh_proxy_handshakes_resumed_total", "TLS handshakes with clients that continued an earlier session.")
  public let meshProxyHandshakesTotal: Metric = Metric(.counter, "mesh_proxy_handshakes_total", "TLS handshakes with clients.")
  public let meshProxyHTTP2ErrorsTotal: Metric = Metric(
    .counter, "mesh_proxy_http2_errors_total", "HTTP/2 connections that the node ended for a peer's error or flood.")
  public let meshProxyRequestsRefusedTotal: Metric = Metric(
    .counter, "mesh_proxy_requests_refused_total", "Requests refused as malformed or too large.")
  public let meshProxyRequestsTotal: Metric = Metric(.counter, "mesh_proxy_requests_total", "Requests taken by the proxy.")
  public let meshProxyRetriesTotal: Metric = Metric(.counter, "mesh_proxy_retries_total", "Tries after the first.")
  public let meshProxyStreamsDroppedTotal: Metric = Metric(
    .counter, "mesh_proxy_streams_dropped_total", "Calls ended to make room at a limit.")
  public let meshProxyUpstreamHandshakesResumedTotal: Metric = Metric(
    .counter, "mesh_proxy_upstream_handshakes_resumed_total",
    "TLS handshakes with servers and other nodes that continued an earlier session.")
  public let meshProxyUpstreamHandshakesTotal: Metric = Metric(
    .counter, "mesh_proxy_upstream_handshakes_total", "TLS handshakes with servers and other nodes.")
  public let meshRaftCommitIndex: Metric = Metric(.gauge, "mesh_raft_commit_index", "Highest committed log index.")
  public let meshRaftIsLeader: Metric = Metric(.gauge, "mesh_raft_is_leader", "1 on the Raft leader.")
  public let meshRaftTerm: Metric = Metric(.gauge, "mesh_raft_term", "Term of the Raft server.")
  public let meshRefusalsTotal: Metric = Metric(
    .counter, "mesh_refusals_total", "Requests and connections that the mesh itself has refused.",
    by: ["source_namespace", "source", "destination_namespace", "destination", "reason"])
  public let meshReleasePhase: Metric = Metric(
    .gauge, "mesh_release_phase", "1 for the phase of a Service's latest release.", by: ["namespace", "service", "phase"])
  public let meshReleaseWeight: Metric = Metric(
    .gauge, "mesh_release_weight", "Percent of the requests that go to the canary.", by: ["namespace", "service"])
  public let meshReplacedConnections: Metric = Metric(
    .gauge, "mesh_replaced_connections", "The connections of those processes.")
  public let meshReplacedProcesses: Metric = Metric(
    .gauge, "mesh_replaced_processes", "Earlier processes of this node that still serve connections.")
  public let meshResponseOverridesTotal: Metric = Metric(
    .counter, "mesh_response_overrides_total", "Responses that an error page has replaced.", by: ["policy"])
  public let meshResponsePolicyWorking: Metric = Metric(
    .gauge, "mesh_response_policy_working", "0 while a page or a target of this policy is missing or taken.", by: ["policy"])
  public let meshResponsesCompressedTotal: Metric = Metric(
    .counter, "mesh_responses_compressed_total", "Responses that were compressed.", by: ["coding"])
  public let meshResponsesNotCompressedTotal: Metric = Metric(
    .counter, "mesh_responses_not_compressed_total", "Responses that should have been compressed.", by: ["reason"])
  public let meshRoleEpoch: Metric = Metric(.gauge, "mesh_role_epoch", "Epoch of each control role.", by: ["role"])
  public let meshRoleHeld: Metric = Metric(
    .gauge, "mesh_role_held", "1 where this node holds the role, and a leader confirms that.", by: ["role"])
  public let meshSiteBorders: Metric = Metric(
    .gauge, "mesh_site_borders", "Live borders of this site that reach the other.", by: ["site"])
  public let meshSiteImportedServices: Metric = Metric(
    .gauge, "mesh_site_imported_services", "Services that the site exports to this one.", by: ["site"])
  public let meshSiteNewsAgeSeconds: Metric = Metric(
    .gauge, "mesh_site_news_age_seconds", "Since the site was last heard; 0 while it is connected.", by: ["site"])
  public let meshSiteRoundTripSeconds: Metric = Metric(
    .gauge, "mesh_site_round_trip_seconds", "Between the borders.", by: ["site"])
  public let meshSPIFFEBundleAgeSeconds: Metric = Metric(
    .gauge, "mesh_spiffe_bundle_age_seconds", "Seconds since the SPIFFE bundle was last fetched.", by: ["url"])
  public let meshSPIFFEBundleAuthorities: Metric = Metric(
    .gauge, "mesh_spiffe_bundle_authorities", "Authorities that are trusted because of the SPIFFE bundle.", by: ["url"])
  public let meshSPIFFEBundleFailuresTotal: Metric = Metric(
    .counter, "mesh_spiffe_bundle_failures_total", "Attempts to fetch the SPIFFE bundle that failed.", by: ["url"])
  public let meshStorageFailed: Metric = Metric(.gauge, "mesh_storage_failed", "1 while the node cannot write its Raft log.")
  public let meshTelemetryDroppedTotal: Metric = Metric(
    .counter, "mesh_telemetry_dropped_total", "Spans, log records and series dropped because a receiver was away or too slow.",
    by: ["receiver", "signal"])
  public let meshTelemetryFailedTotal: Metric = Metric(
    .counter, "mesh_telemetry_failed_total", "Spans, log records and series that a receiver has refused.",
    by: ["receiver", "signal"])
  public let meshTelemetrySentTotal: Metric = Metric(
    .counter, "mesh_telemetry_sent_total", "Spans, log records and series that a receiver has taken.",
    by: ["receiver", "signal"])
  public let meshTimeSeconds: Metric = Metric(.gauge, "mesh_time_seconds", "The node's wall clock, in Unix time.")
  public let meshTrialRunning: Metric = Metric(
    .gauge, "mesh_trial_running", "1 while the cluster has a trial of the configuration.")
  public let meshTrialServed: Metric = Metric(.gauge, "mesh_trial_served", "1 while this node serves a change on trial.")
  public let meshTrialsTotal: Metric = Metric(
    .counter, "mesh_trials_total", "The cluster's trials of the configuration that have ended.", by: ["outcome"])
  public let meshUDPBytesTotal: Metric = Metric(
    .counter, "mesh_udp_bytes_total", "Bytes of those datagrams.", by: ["reporter", "destination_service", "from"])
  public let meshUDPDatagramsTotal: Metric = Metric(
    .counter, "mesh_udp_datagrams_total", "Datagrams taken into flows.", by: ["reporter", "destination_service", "from"])
  public let meshUDPDroppedTotal: Metric = Metric(
    .counter, "mesh_udp_dropped_total", "Datagrams that were not passed on.", by: ["reporter", "destination_service", "reason"])
  public let meshUDPFlows: Metric = Metric(
    .gauge, "mesh_udp_flows", "UDP flows open now.", by: ["reporter", "destination_service"])
  public let meshUDPFlowsEvictedTotal: Metric = Metric(
    .counter, "mesh_udp_flows_evicted_total", "UDP flows ended to make room for others.",
    by: ["reporter", "destination_service"])
  public let meshUDPFlowsOpenedTotal: Metric = Metric(
    .counter, "mesh_udp_flows_opened_total", "UDP flows that have begun.", by: ["reporter", "destination_service"])
  public let meshUDPPortOpen: Metric = Metric(
    .gauge, "mesh_udp_port_open", "1 while a gateway's UDP port is open.", by: ["address"])
}
