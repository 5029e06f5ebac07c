import MeshObjects
import Primitives

/// The routes of the admin socket (docs/reference/admin-socket.md). `AdminHandler.all` or a `NodeFeature` answers each.
public enum AdminAPI {
  public typealias Route = AdminRoute
  /// Mostly one `message` for the operator.
  public typealias Reply = [String: String]

  // MARK: Status

  public static let status = Route<NoBody, NodeStatus>("GET", "/v1/status", .read)
  public static let members = Route<NoBody, [MemberInfo]>("GET", "/v1/members", .read)
  public static let roles = Route<NoBody, [RoleInfo]>("GET", "/v1/roles", .read)
  public static let actors: Route<NoBody, ActorsInfo> = Route("GET", "/v1/actors", .read)
  public static let certificates = Route<NoBody, [CertificateInfo]>("GET", "/v1/certificates", .read)
  public static let orderedCertificates = Route<NoBody, [CertificateReport]>("GET", "/v1/certificates/acme", .read)
  public static let certificateFiles: Route<NameRequest, CertificateFiles> = Route(
    "POST", "/v1/certificates/files", .administer)
  public static let traffic = Route<NoBody, TrafficInfo>("GET", "/v1/traffic", .read)
  /// The JSON of `HealthEvidence`, which may differ in each version.
  public static let evidence: Route<NoBody, RawBody> = Route("GET", "/v1/traffic/evidence", .read)
  public static let reachability = Route<NoBody, ReachabilityInfo>("GET", "/v1/reachability", .read)
  public static let portSurvey = Route<NoBody, [PortSurvey]>("GET", "/v1/reachability/ports", .read)
  public static let diagnosis = Route<NoBody, DiagnosisAnswer>("GET", "/v1/diagnosis", .read)

  // MARK: Configuration

  /// The JSON of `[StoredObjectInfo]`, which has a faster writer and reader than `Codable`.
  public static let objects = Route<NoBody, RawBody>("GET", "/v1/objects", .read)
  public static let export = Route<NoBody, RawBody>("GET", "/v1/export", .read)
  public static let watch = Route<NoBody, JSONLines<ObjectEvent>>("GET", "/v1/watch", .read)
  public static let history = Route<NoBody, [RevisionInfo]>("GET", "/v1/history", .read)
  public static let live = Route<NoBody, LiveConfiguration>("GET", "/v1/live", .read)
  /// A backup holds the keys of gossip and of join tokens.
  public static let backup = Route<NoBody, RawBody>("GET", "/v1/backup", .administer)
  public static let apply = Route<ApplyRequest, ApplyReport>("POST", "/v1/apply", .administer)
  public static let delete = Route<DeleteRequest, ApplyReport>("POST", "/v1/delete", .administer)
  public static let rollback = Route<RollbackRequest, ApplyReport>("POST", "/v1/rollback", .administer)
  public static let trials = Route<NoBody, [TrialInfo]>("GET", "/v1/trials", .read)
  public static let beginTrial = Route<TrialRequest, TrialReport>("POST", "/v1/trials", .administer)
  public static let abortTrial = Route<NoBody, TrialInfo>("POST", "/v1/trials/abort", .administer)
  public static let releases = Route<NoBody, [ReleaseInfo]>("GET", "/v1/releases", .read)
  public static let startRelease = Route<ReleaseRequest, ReleaseReply>("POST", "/v1/releases/start", .administer)
  public static let promoteRelease = Route<ReleaseName, ReleaseReply>("POST", "/v1/releases/promote", .administer)
  public static let abortRelease = Route<ReleaseName, ReleaseReply>("POST", "/v1/releases/abort", .administer)

  // MARK: The proxy and its requests

  public static let listenerConfig = Route<NoBody, [ListenerConfigInfo]>("GET", "/v1/config/listeners", .read)
  public static let routeConfig = Route<NoBody, [RouteConfigInfo]>("GET", "/v1/config/routes", .read)
  public static let clusterConfig = Route<NoBody, [ClusterConfigInfo]>("GET", "/v1/config/clusters", .read)
  public static let endpointConfig = Route<NoBody, [EndpointConfigInfo]>("GET", "/v1/config/endpoints", .read)
  public static let describe = Route<NoBody, DescriptionInfo>("GET", "/v1/describe", .read)
  public static let explain = Route<ExplainRequest, ExplainAnswer>("POST", "/v1/explain", .read)
  public static let pastRequest = Route<NoBody, PastRequestAnswer>("GET", "/v1/request", .read)
  public static let latestRequests = Route<NoBody, LatestRequestsAnswer>("GET", "/v1/requests", .read)
  public static let tap = Route<NoBody, JSONLines<TapEvent>>("GET", "/v1/tap", .read)
  public static let suggestPolicies = Route<NoBody, SuggestionAnswer>("GET", "/v1/policy/suggestion", .read)
  public static let checkPolicies = Route<PolicyCheckRequest, PolicyCheckAnswer>("POST", "/v1/policy/check", .read)
  public static let liftObstacles = Route<NoBody, LiftObstacles>("GET", "/v1/policy/lift", .read)
  public static let allow = Route<AllowRequest, AllowAnswer>("POST", "/v1/policy/allow", .administer)

  // MARK: Workloads

  public static let services = Route<NoBody, [ServiceInfo]>("GET", "/v1/services", .read)
  public static let workloads = Route<NoBody, [WorkloadInfo]>("GET", "/v1/workloads", .read)
  public static let absentServices = Route<NoBody, [AbsentServiceInfo]>("GET", "/v1/services/absent", .read)
  public static let forgetService = Route<ForgetServiceRequest, Reply>("POST", "/v1/services/forget", .administer)
  public static let register = Route<WorkloadRequest, JSONLines<WorkloadEventLine>>("POST", "/v1/workloads", .register)
  public static let accountFacts: Route<NoBody, AccountFacts> = Route("GET", "/v1/workloads/account", .register)
  public static let accountChanges: Route<NoBody, [AccountChange]> = Route("GET", "/v1/workloads/account-changes", .read)
  public static let withdraw = Route<[String: String], Reply>("POST", "/v1/workloads/withdraw", .register)
  public static let updateWorkload: Route<WorkloadRequest, Reply> = Route("POST", "/v1/workloads/update", .administer)
  public static let reportAttachment: Route<AttachmentReport, Reply> = Route("POST", "/v1/workloads/report", .administer)
  /// Each line has a restriction for each of the workloads, which need not run.
  public static let restrictions: Route<[WorkloadRequest], JSONLines<[Restriction]>> = Route(
    "POST", "/v1/workloads/restrictions", .administer)
  public static let detach: Route<[String: String], Reply> = Route("POST", "/v1/workloads/detach", .administer)
  public static let workloadCredentials = Route<NoBody, WorkloadCredentials>("GET", "/v1/workloads/credentials", .register)
  public static let gateways = Route<NoBody, [GatewayInfo]>("GET", "/v1/gateways", .read)
  public static let addGateway = Route<GatewayDefinition, GatewayReply>("POST", "/v1/gateways/add", .administer)
  public static let probeGateway: Route<GatewayProbeRequest, GatewayProbeAnswer> = Route(
    "POST", "/v1/gateways/probe", .administer)
  public static let previewGateways: Route<GatewayPreviewRequest, GatewayPreviewAnswer> = Route(
    "POST", "/v1/gateways/preview", .administer)
  public static let removeGateway = Route<RemoveGatewayRequest, Reply>("POST", "/v1/gateways/remove", .administer)

  // MARK: Membership

  public static let sites = Route<NoBody, SitesInfo>("GET", "/v1/sites", .read)
  public static let inviteSite = Route<SiteInvitation, TokenReply>("POST", "/v1/site/invite", .administer)
  public static let joinSite = Route<SiteJoinRequest, Reply>("POST", "/v1/site/join", .administer)
  public static let dialSite = Route<SiteDialRequest, Reply>("POST", "/v1/site/dial", .administer)
  public static let removeSite = Route<NameRequest, Reply>("POST", "/v1/site/remove", .administer)
  public static let renameDomain = Route<NameRequest, Reply>("POST", "/v1/site/domain", .administer)
  public static let tokens = Route<NoBody, [TokenInfo]>("GET", "/v1/tokens", .read)
  public static let createToken = Route<TokenRequest, TokenReply>("POST", "/v1/token/create", .administer)
  public static let createWorkerToken = Route<TokenRequest, TokenReply>("POST", "/v1/token/create-worker", .administer)
  public static let grant = Route<GrantRequest, Reply>("POST", "/v1/grant", .administer)
  public static let revokeToken = Route<NameRequest, Reply>("POST", "/v1/token/revoke", .administer)
  public static let drain = Route<NameRequest, Reply>("POST", "/v1/drain", .administer)
  public static let undrain = Route<NameRequest, Reply>("POST", "/v1/undrain", .administer)
  public static let leave = Route<NoBody, Reply>("POST", "/v1/leave", .administer)
  public static let forget = Route<ForgetRequest, Reply>("POST", "/v1/forget", .administer)
  public static let transferRole = Route<TransferRequest, Reply>("POST", "/v1/roles/transfer", .administer)
  public static let rotateGossipKey = Route<NoBody, Reply>("POST", "/v1/gossip/rotate", .administer)
  public static let rotateJoinSecret = Route<NoBody, Reply>("POST", "/v1/join-secret/rotate", .administer)
  public static let authority = Route<NoBody, AuthorityInfo>("GET", "/v1/ca", .read)
  public static let useAuthority = Route<AuthorityRequest, Reply>("POST", "/v1/ca", .administer)
  public static let revokePermission = Route<NameRequest, Reply>("POST", "/v1/permission/revoke", .administer)

  // MARK: The process and its other servers

  public static let version = Route<NoBody, VersionInfo>("GET", "/v1/version", .read)
  /// Identifies the node's process. A workload with a private network passes its sockets only to that process.
  public static let process = Route<NoBody, NodeProcessInfo>("GET", "/v1/process", .register)
  public static let reload = Route<ReloadRequest, ReloadReply>("POST", "/v1/reload", .administer)
  /// The dashboard can change the configuration only if this client has the `administer` permission.
  public static let openDashboard = Route<NoBody, DashboardAccess>("POST", "/v1/dashboard", .read)
  public static let kubernetesAccess = Route<KubernetesAccessRequest, KubernetesAccess>(
    "POST", "/v1/kubernetes/access", .administer)
  public static let kubeconfigs = Route<NoBody, KubeconfigList>("GET", "/v1/kubeconfigs", .read)
  public static let revokeKubeconfig = Route<NameRequest, Reply>("POST", "/v1/kubeconfig/revoke", .administer)
  public static let releaseNamespace = Route<NameRequest, Reply>("POST", "/v1/kubeconfig/release", .administer)
  public static let closeKubernetes = Route<NoBody, Reply>("POST", "/v1/kubernetes/close", .administer)
}
