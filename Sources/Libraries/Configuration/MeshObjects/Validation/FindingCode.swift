extension Finding {
  /// Every code of a finding: Istio's (`pkg/config/analysis/msg/messages.yaml`), then the mesh's own. They are text, since a newer
  /// node may send one that is not known here.
  /// Add a new code to the list in the tests' `OfferedNames` too, which is compared with the manual.
  public enum Code {
    static let deprecated: String = "IST0002"
    package static let referenceNotFound: String = "IST0101"
    static let namespaceNotInjected: String = "IST0102"
    static let podMissingProxy: String = "IST0103"
    package static let schema: String = "IST0106"
    static let misplacedAnnotation: String = "IST0107"
    static let unknownAnnotation: String = "IST0108"
    package static let conflictingMeshHosts: String = "IST0109"
    static let conflictingSidecarSelectors: String = "IST0110"
    static let severalSidecarsWithoutSelector: String = "IST0111"
    static let portSelectorRequired: String = "IST0112"
    static let deploymentOfSeveralServices: String = "IST0116"
    static let portNameConvention: String = "IST0118"
    static let severalInjectionLabels: String = "IST0123"
    static let invalidAnnotation: String = "IST0125"
    static let unknownNetworkRegistry: String = "IST0126"
    static let noMatchingWorkloads: String = "IST0127"
    static let noVerificationAtDestination: String = "IST0128"
    static let noVerificationAtPort: String = "IST0129"
    package static let unreachableRule: String = "IST0130"
    static let ineffectiveMatch: String = "IST0131"
    static let hostNotInGateway: String = "IST0132"
    package static let schemaWarning: String = "IST0133"
    static let addressesRequired: String = "IST0134"
    static let deprecatedAnnotation: String = "IST0135"
    static let deploymentConflictingPorts: String = "IST0137"
    static let duplicateCertificate: String = "IST0138"
    static let invalidWebhook: String = "IST0139"
    static let ingressRulesNotAffected: String = "IST0140"
    static let invalidApplicationUser: String = "IST0144"
    package static let conflictingGateways: String = "IST0145"
    static let imageAutoWarning: String = "IST0146"
    static let imageAutoError: String = "IST0147"
    static let injectionByDefault: String = "IST0148"
    static let claimRoutingWithoutAuthentication: String = "IST0149"
    static let externalNamePort: String = "IST0150"
    static let relativeOperation: String = "IST0151"
    static let replaceUsedWrongly: String = "IST0152"
    static let addUsedWrongly: String = "IST0153"
    static let removeUsedWrongly: String = "IST0154"
    static let relativeOperationWithVersion: String = "IST0155"
    static let invalidTelemetryProvider: String = "IST0157"
    static let imageMismatch: String = "IST0158"
    static let conflictingTelemetrySelectors: String = "IST0159"
    static let severalTelemetriesWithoutSelector: String = "IST0160"
    package static let invalidGatewayCredential: String = "IST0161"
    static let portNotOnService: String = "IST0162"
    static let invalidExternalControlPlane: String = "IST0163"
    static let externalControlPlaneAddress: String = "IST0164"
    static let internalGateway: String = "IST0165"
    static let ineffectiveSelector: String = "IST0166"
    static let ineffectivePolicy: String = "IST0167"
    static let negativeCondition: String = "IST0171"
    static let subsetSelectsNothing: String = "IST0173"
    static let unknownRuleHost: String = "IST0174"
    static let unrestrictedKeyFetch: String = "IST0175"
    static let conflictingEntryProtocol: String = "IST0177"
    /// Accepted, not enforced.
    package static let notEnforced: String = "MESH0001"
    /// A document that does not configure the mesh, or a kind of a later version.
    public static let skipped: String = "MESH0002"
    /// An object redirects other namespaces' traffic to a host that its own namespace does not own.
    static let foreignHost: String = "MESH0003"
    /// A change conflicts with the stored state: the object was modified concurrently, or a revision is no longer kept.
    public static let conflict: String = "MESH0004"
    /// An application can be reached directly, bypassing its workload's policies.
    public static let reachablePort: String = "MESH0005"
    /// Several applications have one identity.
    public static let sharedAccount: String = "MESH0006"
    /// A change that is too large for `rollback` to undo.
    package static let irreversible: String = "MESH0007"
    /// A part of an object restricts access, and the mesh does not enforce it.
    public static let unenforcedGuard: String = "MESH0010"
    /// The mesh would ignore a network restriction, such as a NetworkPolicy.
    package static let droppedGuard: String = "MESH0011"
    package static let sharedGatewayPort: String = "MESH0012"
    static let foreignAlias: String = "MESH0013"
    /// An HTTP-only access control selects ports that carry other traffic.
    static let unjudgedProtocol: String = "MESH0014"
    /// A value in a policy matches no call.
    static let neverMatches: String = "MESH0015"
    /// A rate limit is keyed on the path including its query string.
    static let countedWithQuery: String = "MESH0017"
    static let authorizerCycle: String = "MESH0020"
    /// An object relies on an Istio proxy that does not exist in this mesh, so requests fail or miss their rules.
    static let differentProxy: String = "MESH0030"
    /// A policy holds in a namespace where Istio would inject no sidecar.
    static let uninjectedNamespace: String = "MESH0031"
    /// An object accesses a node's host without permission from the cluster file.
    public static let hostAccess: String = "MESH0040"
    /// A team's object affects other namespaces, or exceeds the team's quota.
    public static let beyondTeam: String = "MESH0050"
    /// A SecurityPolicy guards nothing, or its login cannot work.
    package static let login: String = "MESH0060"
    /// A change lets more clients reach a page at a gateway.
    package static let widenedAccess: String = "MESH0061"
    /// A change opens or closes a port of a gateway.
    package static let gatewayPort: String = "MESH0062"
    static let openToOtherSites: String = "MESH0070"
    static let exportWithoutService: String = "MESH0071"
    static let routeOfExport: String = "MESH0072"
    /// Reports the effects of changing a Service's selector.
    package static let selector: String = "MESH0080"
    /// A route leads to a service that has lost its last workload.
    static let stoppedService: String = "MESH0081"

    public static let ofFailingCalls: Set<String> = [referenceNotFound, hostNotInGateway, negativeCondition]

    /// The level at which an analyzer reports the code.
    static func severity(of code: String) -> Severity {
      switch code {
      case referenceNotFound, conflictingMeshHosts, conflictingSidecarSelectors, severalSidecarsWithoutSelector,
        portSelectorRequired, unknownNetworkRegistry, invalidWebhook, conflictingGateways, imageAutoError,
        claimRoutingWithoutAuthentication, replaceUsedWrongly, addUsedWrongly, removeUsedWrongly,
        conflictingTelemetrySelectors, severalTelemetriesWithoutSelector, invalidGatewayCredential, subsetSelectsNothing:
        .error
      case countedWithQuery, namespaceNotInjected, portNameConvention, injectionByDefault, externalControlPlaneAddress,
        deprecatedAnnotation:
        .info
      default: .warning
      }
    }
  }
}

typealias Code = Finding.Code
