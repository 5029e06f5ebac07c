/// Every code of a finding: Istio's (`pkg/config/analysis/msg/messages.yaml`), then the mesh's own.
enum FindingCode: String {
  case deprecated = "IST0002"
  case referenceNotFound = "IST0101"
  case namespaceNotInjected = "IST0102"
  case podMissingProxy = "IST0103"
  case schema = "IST0106"
  case misplacedAnnotation = "IST0107"
  case unknownAnnotation = "IST0108"
  case conflictingMeshHosts = "IST0109"
  case conflictingSidecarSelectors = "IST0110"
  case severalSidecarsWithoutSelector = "IST0111"
  case portSelectorRequired = "IST0112"
  case deploymentOfSeveralServices = "IST0116"
  case portNameConvention = "IST0118"
  case severalInjectionLabels = "IST0123"
  case invalidAnnotation = "IST0125"
  case unknownNetworkRegistry = "IST0126"
  case noMatchingWorkloads = "IST0127"
  case noVerificationAtDestination = "IST0128"
  case noVerificationAtPort = "IST0129"
  case unreachableRule = "IST0130"
  case ineffectiveMatch = "IST0131"
  case hostNotInGateway = "IST0132"
  case schemaWarning = "IST0133"
  case addressesRequired = "IST0134"
  case deprecatedAnnotation = "IST0135"
  case deploymentConflictingPorts = "IST0137"
  case duplicateCertificate = "IST0138"
  case invalidWebhook = "IST0139"
  case ingressRulesNotAffected = "IST0140"
  case invalidApplicationUser = "IST0144"
  case conflictingGateways = "IST0145"
  case imageAutoWarning = "IST0146"
  case imageAutoError = "IST0147"
  case injectionByDefault = "IST0148"
  case claimRoutingWithoutAuthentication = "IST0149"
  case externalNamePort = "IST0150"
  case relativeOperation = "IST0151"
  case replaceUsedWrongly = "IST0152"
  case addUsedWrongly = "IST0153"
  case removeUsedWrongly = "IST0154"
  case relativeOperationWithVersion = "IST0155"
  case invalidTelemetryProvider = "IST0157"
  case imageMismatch = "IST0158"
  case conflictingTelemetrySelectors = "IST0159"
  case severalTelemetriesWithoutSelector = "IST0160"
  case invalidGatewayCredential = "IST0161"
  case portNotOnService = "IST0162"
  case invalidExternalControlPlane = "IST0163"
  case externalControlPlaneAddress = "IST0164"
  case internalGateway = "IST0165"
  case ineffectiveSelector = "IST0166"
  case ineffectivePolicy = "IST0167"
  case negativeCondition = "IST0171"
  case subsetSelectsNothing = "IST0173"
  case unknownRuleHost = "IST0174"
  case unrestrictedKeyFetch = "IST0175"
  case conflictingEntryProtocol = "IST0177"
  /// Accepted, not enforced.
  case notEnforced = "MESH0001"
  /// A document that does not configure the mesh, or a kind of a later version.
  case skipped = "MESH0002"
  /// An object directs what other namespaces send to a host that is not its own namespace's.
  case foreignHost = "MESH0003"
  /// A change that does not fit the state: the object has changed meanwhile, or a revision is not kept.
  case conflict = "MESH0004"
  /// An application can be called past the policies of its workload.
  case reachablePort = "MESH0005"
  /// Several applications have one identity.
  case sharedAccount = "MESH0006"
  /// A part of an object restricts access, and the mesh does not enforce it.
  case unenforcedGuard = "MESH0010"
  /// A restriction of the network, such as a NetworkPolicy, that the mesh leaves out.
  case droppedGuard = "MESH0011"
  case sharedGatewayPort = "MESH0012"
  case foreignAlias = "MESH0013"
  /// A guard that judges only HTTP selects ports with other traffic.
  case unjudgedProtocol = "MESH0014"
  /// A value in a policy matches no call.
  case neverMatches = "MESH0015"
  case evadablePath = "MESH0016"
  /// A rate limit counts paths with their query.
  case countedWithQuery = "MESH0017"
  case authorizerCycle = "MESH0020"
  /// An object counts on a proxy of Istio that does not exist here, so that calls fail.
  case differentProxy = "MESH0030"
  /// A policy holds in a namespace where Istio would inject no sidecar.
  case uninjectedNamespace = "MESH0031"
  /// An object reaches the host of a node without leave of the cluster file.
  case hostAccess = "MESH0040"
  /// An object of a team's namespace reaches beyond it, or passes its quota.
  case beyondTeam = "MESH0050"
  /// A SecurityPolicy guards nothing, or its login cannot work.
  case login = "MESH0060"
  /// A change lets more clients reach a page at a gateway.
  case widenedAccess = "MESH0061"
  case openToOtherSites = "MESH0070"
  case exportWithoutService = "MESH0071"
  case routeOfExport = "MESH0072"
  /// What a new selector of a Service leads to.
  case selector = "MESH0080"

  /// The level at which an analyzer reports the code.
  var severity: Finding.Severity {
    switch self {
    case .referenceNotFound, .conflictingMeshHosts, .conflictingSidecarSelectors, .severalSidecarsWithoutSelector,
      .portSelectorRequired, .unknownNetworkRegistry, .invalidWebhook, .conflictingGateways, .imageAutoError,
      .claimRoutingWithoutAuthentication, .replaceUsedWrongly, .addUsedWrongly, .removeUsedWrongly,
      .conflictingTelemetrySelectors, .severalTelemetriesWithoutSelector, .invalidGatewayCredential, .subsetSelectsNothing:
      .error
    case .countedWithQuery, .namespaceNotInjected, .portNameConvention, .injectionByDefault, .externalControlPlaneAddress,
      .deprecatedAnnotation, .evadablePath:
      .info
    default: .warning
    }
  }
}

extension Finding {
  /// Codes as the text that `Finding.code` holds, since a newer node may send one that is not known here.
  public enum Code {
    package static let schema: String = FindingCode.schema.rawValue
    package static let schemaWarning: String = FindingCode.schemaWarning.rawValue
    static let deprecated: String = FindingCode.deprecated.rawValue
    package static let referenceNotFound: String = FindingCode.referenceNotFound.rawValue
    package static let conflictingMeshHosts: String = FindingCode.conflictingMeshHosts.rawValue
    package static let unreachableRule: String = FindingCode.unreachableRule.rawValue
    static let ineffectiveMatch: String = FindingCode.ineffectiveMatch.rawValue
    static let hostNotInGateway: String = FindingCode.hostNotInGateway.rawValue
    static let serviceEntryAddresses: String = FindingCode.addressesRequired.rawValue
    package static let conflictingGateways: String = FindingCode.conflictingGateways.rawValue
    static let noVerificationAtDestination: String = FindingCode.noVerificationAtDestination.rawValue
    package static let notEnforced: String = FindingCode.notEnforced.rawValue
    static let foreignHost: String = FindingCode.foreignHost.rawValue
    public static let beyondTeam: String = FindingCode.beyondTeam.rawValue
    public static let conflict: String = FindingCode.conflict.rawValue
    public static let sharedAccount: String = FindingCode.sharedAccount.rawValue
    static let uninjectedNamespace: String = FindingCode.uninjectedNamespace.rawValue
    static let differentProxy: String = FindingCode.differentProxy.rawValue
    public static let reachablePort: String = FindingCode.reachablePort.rawValue
    public static let skipped: String = FindingCode.skipped.rawValue
    public static let unenforcedGuard: String = FindingCode.unenforcedGuard.rawValue
    package static let droppedGuard: String = FindingCode.droppedGuard.rawValue
    package static let selector: String = FindingCode.selector.rawValue
    package static let login: String = FindingCode.login.rawValue
    package static let sharedGatewayPort: String = FindingCode.sharedGatewayPort.rawValue
    package static let widenedAccess: String = FindingCode.widenedAccess.rawValue
    package static let invalidGatewayCredential: String = FindingCode.invalidGatewayCredential.rawValue
    public static let hostAccess: String = FindingCode.hostAccess.rawValue
    static let unjudgedProtocol: String = FindingCode.unjudgedProtocol.rawValue
    static let neverMatches: String = FindingCode.neverMatches.rawValue
  }
}
