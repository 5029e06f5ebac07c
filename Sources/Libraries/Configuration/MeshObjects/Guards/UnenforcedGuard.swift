/// An access restriction in a document that the mesh does not enforce. A change that contains one is rejected, and an object that
/// is already stored is shown with an error.
public struct UnenforcedGuard: Hashable, Sendable, CustomStringConvertible {
  public let path: FieldPath
  /// The phrase that names the restriction in messages, such as `the filter ext_authz`.
  let subject: String
  let replacement: Replacement

  /// Setting this annotation to `true` declares that something outside the mesh enforces the object's access controls.
  package static let waiver = "mesh-node.io/enforced-elsewhere"
  static let waiverHint: String = "where something else enforces it, add the annotation \(waiver): \"true\""

  /// The supported configuration that achieves the same effect in this mesh.
  enum Replacement: String, Sendable {
    case authorizer = "an AuthorizationPolicy with action: CUSTOM, and its service in the mesh's extensionProviders"
    case login = "a SecurityPolicy of gateway.envoyproxy.io, or an AuthorizationPolicy with action: CUSTOM and a login service"
    case cors = "the filter CORS of an HTTPRoute, or corsPolicy of a VirtualService"
    case origins = "an AuthorizationPolicy that denies other values of request.headers[origin]"
    case rules = "an AuthorizationPolicy with action: ALLOW or DENY"
    case addresses = "an AuthorizationPolicy with ipBlocks or remoteIpBlocks"
    case tokens = "a RequestAuthentication, and an AuthorizationPolicy with requestPrincipals"
    case policies = "an AuthorizationPolicy, with a RequestAuthentication for tokens and with action: CUSTOM for logins"
    case clientCertificates = "tls.mode: MUTUAL in Istio's Gateway, or tls.frontend in that of the Gateway API"
    case response = "a route with directResponse, or an AuthorizationPolicy with action: DENY"
    case httpsOnly = "a Gateway without a plain HTTP server, or one with tls.httpsRedirect"
    case anyProxy = "the patch without match.proxy"
    case plugin = "a WasmPlugin"
    case script = "a TrafficExtension with lua, or an inserted HTTP_FILTER with the script inline"
    case processor = "an inserted HTTP_FILTER with envoy_grpc and supported body modes"
  }

  init(_ subject: String, at path: FieldPath, use replacement: Replacement) {
    self.subject = subject
    self.path = path
    self.replacement = replacement
  }

  var reason: String { "\(subject) restricts access, and is not enforced here" }

  var hint: String { "write \(replacement.rawValue) instead; \(Self.waiverHint)" }

  public var description: String { "\(reason); \(hint)" }

  /// Reports a mesh object's unenforced access controls, and returns those not marked as enforced elsewhere.
  static func check(_ document: DocumentTree, _ spec: MeshObject.Spec, into report: inout Report) -> [UnenforcedGuard] {
    let found = all(in: document, spec)
    guard !isWaived(in: document) else {
      for one in found { report.notEnforced(one.path, "\(one.subject) is left to something else, as \(waiver) says") }
      return []
    }
    for one in found { report.refuse(one) }
    if found.isEmpty { FieldGuards.noteAnnotations(in: document, spec, into: &report) }
    FieldGuards.noteClientChecks(of: spec, into: &report)
    return found
  }

  private static func all(in document: DocumentTree, _ spec: MeshObject.Spec) -> [UnenforcedGuard] {
    var found = AnnotationGuards.guards(in: document["metadata"]["annotations"], at: .annotations)
    switch spec {
    case .envoyFilter(let filter): found += PatchGuards.guards(in: document["spec"], of: filter)
    case .backendTrafficPolicy:
      if let (subject, replacement) = PatchGuards.restriction(in: document["spec"]["faultInjection"]) {
        found.append(UnenforcedGuard(subject, at: .spec / "faultInjection", use: replacement))
      }
    case .service: found += FieldGuards.sourceRanges(in: document["spec"])
    case .securityPolicy: found += LoginPolicy.unenforcedGuards(in: document["spec"])
    case .configMap(let map): found += GatewayAPI.Infrastructure.guards(in: map)
    case .kubernetesGateway, .listenerSet: found += FieldGuards.gatewayGuards(in: document["spec"])
    default: break
    }
    return Array(found.prefix(ConfigLimits.guardsMax))
  }

  static func isWaived(in document: DocumentTree) -> Bool { document["metadata"]["annotations"][waiver].isTrue }
}

extension FieldPath {
  static let annotations = FieldPath.root / "metadata" / "annotations"
}

extension ConfigLimits {
  /// The most unenforced access controls reported per object. One suffices to reject it, and most share a remedy.
  static let guardsMax = 8
}

extension MeshObject {
  /// Whether the object's class belongs to another controller, which serves it and enforces its access controls.
  public func isOfAnotherController(among objects: (ObjectKey) -> MeshObject?) -> Bool {
    guard let classKey, !AdoptedClasses(objects(AdoptedClasses.key)).names.contains(classKey.name) else { return false }
    return switch objects(classKey)?.spec {
    case .ingressClass(let item)?: item.controller != Ingress.istioController
    case .gatewayClass(let item)?: item.controllerName != GatewayAPI.controllerName
    default: false
    }
  }

  /// The key of an Ingress's IngressClass, or of a Gateway's GatewayClass.
  var classKey: ObjectKey? {
    switch spec {
    case .ingress(let ingress): ingress.className.map { ObjectKey(kind: .ingressClass, namespace: "", name: $0) }
    case .kubernetesGateway(let gateway): ObjectKey(kind: .gatewayClass, namespace: "", name: gateway.className)
    default: nil
    }
  }
}

extension DocumentTree {
  /// Whether `isMeant` holds for an entry at any depth. Keys are lower-cased without `_`, to match both protobuf spellings.
  func hasEntry(where isMeant: (_ key: String, _ value: DocumentTree) -> Bool) -> Bool {
    entries.contains { isMeant($0.key.lowercased().filter { $0 != "_" }, $0.value) || $0.value.hasEntry(where: isMeant) }
      || items.contains { $0.hasEntry(where: isMeant) }
  }
}

extension StringProtocol {
  /// The runs of letters and digits, in lower case.
  var words: Set<String> { Set(lowercased().split { !$0.isLetter && !$0.isNumber }.map(String.init)) }
}
