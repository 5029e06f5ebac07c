extension Problem {
  /// A stable identifier for a kind of problem. Programs should match on it, because the messages may change.
  public enum Code: String, Sendable, Codable, CaseIterable {
    case notAMember = "not_a_member"
    case noQuorum = "no_quorum"
    case nodeDown = "node_down"
    case nodeRefused = "node_refused"
    case nodeLagging = "node_lagging"
    case historyLost = "history_lost"
    case singleVoter = "single_voter"
    case nodeUnreachable = "node_unreachable"
    case networkFailing = "network_failing"
    case gossipFailure = "gossip_failure"
    case clockSkew = "clock_skew"
    case diskFailure = "disk_failure"
    case diskFull = "disk_full"
    case hostSetup = "host_setup"
    case outOfFiles = "out_of_files"
    case shortOfMemory = "short_of_memory"
    case proxyStalled = "proxy_stalled"
    case portInUse = "port_in_use"
    case compilerFailure = "compiler_failure"
    case firstConfiguration = "first_configuration"
    case credentialsMissing = "credentials_missing"
    case certificateInvalid = "certificate_invalid"
    case certificateExpiring = "certificate_expiring"
    case certificateOrder = "certificate_order"
    case tlsFiles = "tls_files"
    case keySetFetch = "key_set_fetch"
    case spiffeBundleFetch = "spiffe_bundle_fetch"
    case moduleLoad = "module_load"
    case filterFailure = "filter_failure"
    case loginFailure = "login_failure"
    case openGuard = "open_guard"
    case gatewayConflict = "gateway_conflict"
    case gatewayClosed = "gateway_closed"
    case gatewayUnreachable = "gateway_unreachable"
    case movingAddress = "moving_address"
    case floatingAddress = "floating_address"
    case strangerOnPort = "stranger_on_port"
    case maintenance
    case attachedContainer = "attached_container"
    case captureBlocked = "capture_blocked"
    case clientAddress = "client_address"
    case openPort = "open_port"
    case replacedProcess = "replaced_process"
    case siteLink = "site_link"
    case telemetryExport = "telemetry_export"
    case auditLog = "audit_log"
    case logOutput = "log_output"
    case addressesExhausted = "addresses_exhausted"
    case noEndpoint = "no_endpoint"
    case replicaUnhealthy = "replica_unhealthy"
    case workloadStopped = "workload_stopped"
    case missingDestination = "missing_destination"
    case endpointEjected = "endpoint_ejected"
    case serviceFailing = "service_failing"
    case serviceSlow = "service_slow"
    case callsRefused = "calls_refused"
    case starting
    case stopping
    case draining
    case loading
    case busy
    case trial
    case release
    case configuration
    case settings
    case migratedPermission = "migrated_permission"
    case missingPrivileges = "missing_privileges"
    case other

    /// Tolerates unknown codes from newer versions.
    public init(from decoder: any Decoder) throws {
      self = Code(rawValue: try decoder.singleValueContainer().decode(String.self)) ?? .other
    }
  }
}
