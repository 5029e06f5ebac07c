import AdminProtocol

extension AdminAPI {
  /// Only processes of a node call it, and its types belong to the server.
  public static let followReload: Route<ReplacedReport, ReplacedUpdate> = Route("POST", "/v1/reload/follow", .administer)
}
