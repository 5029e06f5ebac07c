import MeshObjects
import SnapshotModel

extension GatewayAPI.ExternalAuth {
  /// Builds the same kind of authorizer as for an AuthorizationPolicy with the action CUSTOM.
  func authorizer(_ service: CalledService) -> ExternalAuthorizer {
    var authorizer: ExternalAuthorizer
    switch form {
    case .grpc(let allowedHeaders):
      authorizer = ExternalAuthorizer(service: service, form: .grpc)
      authorizer.told = Self.names(allowedHeaders)
    case .http(let path, let allowedHeaders, let allowedResponseHeaders):
      var form = ExternalAuthorizer.HTTPForm()
      // Drop the prefix's trailing slash, because the request path that is appended begins with one.
      let prefix = path.split(separator: "/").joined(separator: "/")
      form.pathPrefix = prefix.isEmpty ? [] : Array("/\(prefix)".utf8)
      form.told = Self.names(allowedHeaders)
      form.toApplication = allowedResponseHeaders.isEmpty ? [.present] : Self.names(allowedResponseHeaders)
      authorizer = ExternalAuthorizer(service: service, form: .http(form))
    }
    authorizer.timeout = CompilerLimits.externalAuthTime
    if bodyBytesMax > 0 { authorizer.body = ExternalAuthorizer.Body(bytesMax: bodyBytesMax) }
    return authorizer
  }

  private static func names(_ written: [String]) -> [ValueMatch] { written.map { .exact(Array($0.utf8)) } }
}
