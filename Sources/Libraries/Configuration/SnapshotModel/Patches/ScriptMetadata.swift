import Primitives

/// `metadata.filter_metadata` of a route or virtual host, by the name of the filter whose script reads it.
public struct ScriptMetadata: PatchSettings {
  public typealias Values = [String: JSONValue]

  /// `filter_context` in a route's settings for Envoy's `lua` filter.
  public struct Context: PatchSettings {
    public let values: Values
    public init(_ values: Values) { self.values = values }
  }

  public enum Source: Sendable { case route, virtualHost, context }

  public let byFilter: [String: Values]

  public init(_ byFilter: [String: Values]) { self.byFilter = byFilter }
}

extension PatchedRoute {
  /// - Parameter script: an `ExtensionFilter.name`.
  public func metadata(from source: ScriptMetadata.Source, for script: String) -> ScriptMetadata.Values {
    guard let filter = filters.first(where: { code(of: $0)?.name == script }) else { return [:] }
    if source == .context { return filter.overrides.first?.effects[ScriptMetadata.Context.self]?.values ?? [:] }
    // A later patch replaces an earlier one's entry.
    let patches = source == .route ? routeMetadata : hostMetadata
    func values(of name: String) -> ScriptMetadata.Values? { patches.compactMap { $0.byFilter[name] }.last }
    return values(of: filter.name) ?? values(of: "envoy.filters.http.lua") ?? [:]
  }
}
