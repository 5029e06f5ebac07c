/// The settings of a built-in filter, or of its entry in `typed_per_filter_config`.
public enum BuiltinFilterPatch: PatchSettings {
  case compressor(Compressor, isEnabled: Bool)
  case compressorOnRoute(removesAcceptEncoding: Bool?)
  case bodyLimit(UInt64)
  /// A size limit that is checked while a body of unknown length streams through. Envoy's filter would buffer it.
  case countedBodyLimit(UInt64)
}

/// The effective settings, for one route, of the built-in filters that EnvoyFilter patches insert.
public struct RouteFilters: Sendable {
  public private(set) var compressors: [Compressor] = []
  public private(set) var bodyLimit: UInt64?
  public private(set) var holdsBody: Bool = false

  public init() {}

  public init(on route: PatchedRoute) {
    for filter in route.filters where filter.isEnabled {
      switch (filter.effects[BuiltinFilterPatch.self], filter.override(BuiltinFilterPatch.self)) {
      case (.compressor(var compressor, _), .compressorOnRoute(let removes)):
        compressor.removesAcceptEncoding = removes ?? compressor.removesAcceptEncoding
        compressors.append(compressor)
      case (.compressor(let compressor, isEnabled: true), _): compressors.append(compressor)
      case (.bodyLimit, .bodyLimit(let bytes)), (.bodyLimit(let bytes), _):
        bodyLimit = min(bytes, bodyLimit ?? .max)
        holdsBody = true
      case (.countedBodyLimit, .bodyLimit(let bytes)), (.countedBodyLimit(let bytes), _):
        bodyLimit = min(bytes, bodyLimit ?? .max)
      default: break
      }
    }
  }
}
