import FeatureSupport
import Telemetry

@testable import Admin
@testable import MeshObjects
@testable import SiteControl

/// The routes, metrics and finding codes of the program.
enum OfferedNames {
  static let routePaths: [String] = AdminHandler<NodeServices>.all.map(\.path) + SitesFeature.routes.map(\.path)

  static let metrics: [Metric] = Mirror(reflecting: Metric.catalogue).children.compactMap { $0.value as? Metric }

  /// A list among the sources would count as a use of each code, and hide the unused ones from `UnusedTests`.
  static let findingCodes: [String] = [
    Code.deprecated, Code.referenceNotFound, Code.namespaceNotInjected, Code.podMissingProxy, Code.schema,
    Code.misplacedAnnotation, Code.unknownAnnotation, Code.conflictingMeshHosts, Code.conflictingSidecarSelectors,
    Code.severalSidecarsWithoutSelector, Code.portSelectorRequired, Code.deploymentOfSeveralServices, Code.portNameConvention,
    Code.severalInjectionLabels, Code.invalidAnnotation, Code.unknownNetworkRegistry, Code.noMatchingWorkloads,
    Code.noVerificationAtDestination, Code.noVerificationAtPort, Code.unreachableRule, Code.ineffectiveMatch,
    Code.hostNotInGateway, Code.schemaWarning, Code.addressesRequired, Code.deprecatedAnnotation,
    Code.deploymentConflictingPorts, Code.duplicateCertificate, Code.invalidWebhook, Code.ingressRulesNotAffected,
    Code.invalidApplicationUser, Code.conflictingGateways, Code.imageAutoWarning, Code.imageAutoError, Code.injectionByDefault,
    Code.claimRoutingWithoutAuthentication, Code.externalNamePort, Code.relativeOperation, Code.replaceUsedWrongly,
    Code.addUsedWrongly, Code.removeUsedWrongly, Code.relativeOperationWithVersion, Code.invalidTelemetryProvider,
    Code.imageMismatch, Code.conflictingTelemetrySelectors, Code.severalTelemetriesWithoutSelector,
    Code.invalidGatewayCredential, Code.portNotOnService, Code.invalidExternalControlPlane, Code.externalControlPlaneAddress,
    Code.internalGateway, Code.ineffectiveSelector, Code.ineffectivePolicy, Code.negativeCondition, Code.subsetSelectsNothing,
    Code.unknownRuleHost, Code.unrestrictedKeyFetch, Code.conflictingEntryProtocol, Code.notEnforced, Code.skipped,
    Code.foreignHost, Code.conflict, Code.reachablePort, Code.sharedAccount, Code.irreversible, Code.unenforcedGuard,
    Code.droppedGuard, Code.sharedGatewayPort, Code.foreignAlias, Code.unjudgedProtocol, Code.neverMatches,
    Code.countedWithQuery, Code.authorizerCycle, Code.differentProxy, Code.uninjectedNamespace, Code.hostAccess,
    Code.beyondTeam, Code.login, Code.widenedAccess, Code.gatewayPort, Code.openToOtherSites, Code.exportWithoutService,
    Code.routeOfExport, Code.selector, Code.stoppedService,
  ]
}
