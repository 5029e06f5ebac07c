extension GatewayAPI {
  /// The setting by which a Gateway asks for an address that only a private network reaches.
  struct PrivateRequest: Sendable {
    let path: FieldPath
    /// Such as `the annotation networking.istio.io/service-type`.
    let words: String

    static func first(in annotations: [String: String], at path: FieldPath) -> PrivateRequest? {
      annotations.filter(AnnotationGuards.asksForPrivateAddress).keys.min().map {
        PrivateRequest(path: path / $0, words: "the annotation \($0.prefix(100))")
      }
    }
  }
}
