/// Other ingress controllers' annotations that do not restrict access, each with its equivalent in this mesh.
enum ControllerAnnotations {
  private static let replacements: [(word: String, replacement: String)] = [
    ("redirect", "the filter RequestRedirect of an HTTPRoute"), ("app-root", "the filter RequestRedirect of an HTTPRoute"),
    ("rewrite", "the filter URLRewrite of an HTTPRoute"), ("vhost", "the filter URLRewrite of an HTTPRoute"),
    ("regex", "a path of type RegularExpression in an HTTPRoute"), ("cors", "the filter CORS of an HTTPRoute"),
    ("mirror", "the filter RequestMirror of an HTTPRoute"), ("canary", "weights of an HTTPRoute's backendRefs"),
    ("header", "the filter RequestHeaderModifier or ResponseHeaderModifier of an HTTPRoute"),
    ("next-upstream", "retry of an HTTPRoute"), ("timeout", "timeouts of an HTTPRoute"),
    ("affinity", "sessionPersistence of an HTTPRoute"), ("session", "sessionPersistence of an HTTPRoute"),
    ("hash", "loadBalancer of a DestinationRule"), ("load-balance", "loadBalancer of a DestinationRule"),
    ("backend-protocol", "appProtocol of the Service's port, and a BackendTLSPolicy for TLS"),
    ("proxy-ssl", "a BackendTLSPolicy"), ("passthrough", "a TLSRoute"), ("limit", "a rate limit"),
    ("snippet", "filters of an HTTPRoute, or a Lua script"),
  ]

  static func note(_ annotations: DocumentTree, into report: inout Report) {
    for (key, _) in annotations.entries {
      guard let name = AnnotationGuards.controllerSetting(key) else { continue }
      let replacement = replacements.first { name.contains($0.word) }.map { "use \($0.replacement); " } ?? ""
      report.warning(
        .annotations / key, "accepted, not enforced: annotations of other ingress controllers are not read",
        hint: "\(replacement)ingress2gateway converts an Ingress and many annotations to the Gateway API",
        code: Finding.Code.notEnforced)
    }
  }
}
