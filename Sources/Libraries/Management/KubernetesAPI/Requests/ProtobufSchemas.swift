/// Field numbers of Kubernetes' `generated.proto` files, for the kinds that are read as protobuf.
enum ProtobufSchemas {
  typealias Message = ProtobufBody.Message

  static func schema(of kind: String, in apiVersion: String) -> Message? {
    kind == "Event" && apiVersion == "events.k8s.io/v1" ? newEvent : byKind[kind]
  }

  private static let byKind: [String: Message] = [
    "Namespace": namespace, "Secret": secret, "ConfigMap": configMap, "ServiceAccount": serviceAccount, "Service": service,
    "Event": event, "Lease": lease, "Ingress": ingress, "SelfSubjectAccessReview": selfSubjectAccessReview,
    "SelfSubjectRulesReview": selfSubjectRulesReview, "SelfSubjectReview": selfSubjectReview, "DeleteOptions": deleteOptions,
  ]
  static let intOrString: Message = [1: ("type", .ignored), 2: ("intVal", .integer), 3: ("strVal", .string)]

  private static let namespace: Message = [1: ("metadata", .message(metadata)), 2: ("spec", .ignored), 3: ("status", .ignored)]
  private static let secret: Message = [
    1: ("metadata", .message(metadata)), 2: ("data", .map(.bytes)), 3: ("type", .string), 4: ("stringData", .map(.string)),
    5: ("immutable", .bool),
  ]
  private static let configMap: Message = [
    1: ("metadata", .message(metadata)), 2: ("data", .map(.string)), 3: ("binaryData", .map(.bytes)), 4: ("immutable", .bool),
  ]
  private static let serviceAccount: Message = [
    1: ("metadata", .message(metadata)), 2: ("secrets", .repeated(.message(reference))),
    3: ("imagePullSecrets", .repeated(.message(localReference))), 4: ("automountServiceAccountToken", .bool),
  ]
  private static let service: Message = [
    1: ("metadata", .message(metadata)), 2: ("spec", .message(serviceSpec)), 3: ("status", .ignored),
  ]
  private static let event: Message = [
    1: ("metadata", .message(metadata)), 2: ("involvedObject", .message(reference)), 3: ("reason", .string),
    4: ("message", .string), 5: ("source", .message(eventSource)), 6: ("firstTimestamp", .time), 7: ("lastTimestamp", .time),
    8: ("count", .integer), 9: ("type", .string), 10: ("eventTime", .microTime), 11: ("series", .message(eventSeries)),
    12: ("action", .string), 13: ("related", .message(reference)), 14: ("reportingComponent", .string),
    15: ("reportingInstance", .string),
  ]
  private static let newEvent: Message = [
    1: ("metadata", .message(metadata)), 2: ("eventTime", .microTime), 3: ("series", .message(eventSeries)),
    4: ("reportingController", .string), 5: ("reportingInstance", .string), 6: ("action", .string), 7: ("reason", .string),
    8: ("regarding", .message(reference)), 9: ("related", .message(reference)), 10: ("note", .string), 11: ("type", .string),
    12: ("deprecatedSource", .message(eventSource)), 13: ("deprecatedFirstTimestamp", .time),
    14: ("deprecatedLastTimestamp", .time), 15: ("deprecatedCount", .integer),
  ]
  private static let lease: Message = [1: ("metadata", .message(metadata)), 2: ("spec", .message(leaseSpec))]
  private static let selfSubjectAccessReview: Message = [
    1: ("metadata", .message(metadata)), 2: ("spec", .message(accessReviewSpec)), 3: ("status", .ignored),
  ]
  private static let selfSubjectRulesReview: Message = [
    1: ("metadata", .message(metadata)), 2: ("spec", .message(rulesReviewSpec)), 3: ("status", .ignored),
  ]
  private static let selfSubjectReview: Message = [1: ("metadata", .message(metadata)), 2: ("status", .ignored)]

  static let metadata: Message = [
    1: ("name", .string), 2: ("generateName", .string), 3: ("namespace", .string), 5: ("uid", .string),
    6: ("resourceVersion", .string), 7: ("generation", .integer), 8: ("creationTimestamp", .time),
    9: ("deletionTimestamp", .time), 10: ("deletionGracePeriodSeconds", .optionalInteger), 11: ("labels", .map(.string)),
    12: ("annotations", .map(.string)), 13: ("ownerReferences", .repeated(.message(owner))),
    14: ("finalizers", .repeated(.string)), 17: ("managedFields", .repeated(.message(managedFields))),
  ]
  private static let owner: Message = [
    1: ("kind", .string), 3: ("name", .string), 4: ("uid", .string), 5: ("apiVersion", .string), 6: ("controller", .bool),
    7: ("blockOwnerDeletion", .bool),
  ]
  private static let managedFields: Message = [
    1: ("manager", .string), 2: ("operation", .string), 3: ("apiVersion", .string), 4: ("time", .time),
    6: ("fieldsType", .string), 7: ("fieldsV1", .json), 8: ("subresource", .string),
  ]
  private static let deleteOptions: Message = [
    1: ("gracePeriodSeconds", .optionalInteger), 2: ("preconditions", .message(preconditions)), 3: ("orphanDependents", .bool),
    4: ("propagationPolicy", .string), 5: ("dryRun", .repeated(.string)),
  ]
  private static let preconditions: Message = [1: ("uid", .string), 2: ("resourceVersion", .string)]
  private static let reference: Message = [
    1: ("kind", .string), 2: ("namespace", .string), 3: ("name", .string), 4: ("uid", .string), 5: ("apiVersion", .string),
    6: ("resourceVersion", .string), 7: ("fieldPath", .string),
  ]
  private static let localReference: Message = [1: ("name", .string)]
  private static let serviceSpec: Message = [
    1: ("ports", .repeated(.message(servicePort))), 2: ("selector", .map(.string)), 3: ("clusterIP", .string),
    4: ("type", .string), 5: ("externalIPs", .repeated(.string)), 7: ("sessionAffinity", .string),
    8: ("loadBalancerIP", .string), 9: ("loadBalancerSourceRanges", .repeated(.string)), 10: ("externalName", .string),
    11: ("externalTrafficPolicy", .string), 13: ("publishNotReadyAddresses", .flag),
    14: ("sessionAffinityConfig", .message(affinity)), 17: ("ipFamilyPolicy", .string), 18: ("clusterIPs", .repeated(.string)),
    19: ("ipFamilies", .repeated(.string)), 22: ("internalTrafficPolicy", .string), 23: ("trafficDistribution", .string),
  ]
  private static let affinity: Message = [1: ("clientIP", .message(clientIP))]
  private static let clientIP: Message = [1: ("timeoutSeconds", .optionalInteger)]
  private static let servicePort: Message = [
    1: ("name", .string), 2: ("protocol", .string), 3: ("port", .integer), 4: ("targetPort", .intOrString),
    5: ("nodePort", .integer), 6: ("appProtocol", .string),
  ]
  private static let eventSource: Message = [1: ("component", .string), 2: ("host", .string)]
  private static let eventSeries: Message = [1: ("count", .integer), 2: ("lastObservedTime", .microTime)]
  private static let leaseSpec: Message = [
    1: ("holderIdentity", .optionalString), 2: ("leaseDurationSeconds", .optionalInteger), 3: ("acquireTime", .microTime),
    4: ("renewTime", .microTime), 5: ("leaseTransitions", .optionalInteger), 6: ("strategy", .string),
    7: ("preferredHolder", .string),
  ]
  private static let ingress: Message = [
    1: ("metadata", .message(metadata)), 2: ("spec", .message(ingressSpec)),
    3: ("status", .message([1: ("loadBalancer", .message(loadBalancer))])),
  ]
  private static let loadBalancer: Message = [
    1: ("ingress", .repeated(.message([1: ("ip", .string), 2: ("hostname", .string)])))
  ]
  private static let ingressSpec: Message = [
    1: ("defaultBackend", .message(ingressBackend)), 2: ("tls", .repeated(.message(ingressTLS))),
    3: ("rules", .repeated(.message(ingressRule))), 4: ("ingressClassName", .string),
  ]
  private static let ingressTLS: Message = [1: ("hosts", .repeated(.string)), 2: ("secretName", .string)]
  private static let ingressRule: Message = [1: ("host", .string), 2: ("rule", .inline([1: ("http", .message(ingressPaths))]))]
  private static let ingressPaths: Message = [1: ("paths", .repeated(.message(ingressPath)))]
  private static let ingressPath: Message = [
    1: ("path", .string), 2: ("backend", .message(ingressBackend)), 3: ("pathType", .string),
  ]
  private static let ingressBackend: Message = [
    4: ("service", .message([1: ("name", .string), 2: ("port", .message(backendPort))]))
  ]
  private static let backendPort: Message = [1: ("name", .string), 2: ("number", .integer)]
  private static let accessReviewSpec: Message = [
    1: ("resourceAttributes", .message(resourceAttributes)), 2: ("nonResourceAttributes", .message(nonResourceAttributes)),
  ]
  private static let resourceAttributes: Message = [
    1: ("namespace", .string), 2: ("verb", .string), 3: ("group", .string), 4: ("version", .string), 5: ("resource", .string),
    6: ("subresource", .string), 7: ("name", .string), 8: ("fieldSelector", .ignored), 9: ("labelSelector", .ignored),
  ]
  private static let nonResourceAttributes: Message = [1: ("path", .string), 2: ("verb", .string)]
  private static let rulesReviewSpec: Message = [1: ("namespace", .string)]
}
