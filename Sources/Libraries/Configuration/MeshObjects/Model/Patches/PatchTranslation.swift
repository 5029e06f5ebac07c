import SnapshotModel

/// One kind of EnvoyFilter patch that the mesh translates into settings of its own proxy, with its rows in the manual's table.
///
/// A `Reader` reads the fields that it translates from `Fields`, using `spelling` to find each field's name as written. It
/// returns nil if the patch has none of those fields. Fields that no reader has read are reported as not enforced. The compiler
/// looks up the resulting settings by their type, in `PatchIndex`.
struct PatchTranslation: Sendable {
  typealias Reader = @Sendable (inout Fields) -> (any PatchSettings)?

  /// In the order of the manual's table.
  static let all: [PatchTranslation] = [
    .lua, .scriptMetadata, .wasm, .processor, .authorizer, .localLimit, .globalLimit, .routeHeaders, .headerMutation,
    .routeAction, .insertedRoute, .grpcWeb,
    .connectionManager, .listener, .compressor, .gzip, .buffer, .clusterMerge, .router, .serverTLS,
    .addedCluster,
  ]

  /// The cells are Markdown.
  struct Row: Sendable {
    let purpose: String
    /// `applyTo`, and the filter or field.
    let patch: String
    let translated: String
  }

  enum Subject: Sendable {
    /// Fields of `patch.value`. Several translations may read one value.
    case value(of: Set<EnvoyFilter.Target>, read: @Sendable (EnvoyFilter.Patch, inout Fields) -> (any PatchSettings)?)
    /// Reads an HTTP filter's unwrapped `typed_config` and its `typed_per_filter_config` entry. `readForRoute` returns
    /// `DisabledFilter` to disable the filter. The string is the filter's package name, such as `lua`.
    case httpFilter(String, read: Reader, readForRoute: Reader? = nil)
  }

  let subject: Subject
  let rows: [Row]

  init(_ subject: Subject, rows: Row...) {
    self.subject = subject
    self.rows = rows
  }

  /// The table of docs/tasks/envoy-patches.md.
  static var table: String {
    let lines = all.flatMap(\.rows).map { "| \($0.purpose) | \($0.patch) | \($0.translated) |\n" }
    return "| purpose | patch | translated |\n|---|---|---|\n" + lines.joined()
  }

  /// The translations of a patch's value, and of the filter in it.
  static func effects(of patch: EnvoyFilter.Patch, _ value: inout Fields) -> PatchEffects {
    var effects = PatchEffects()
    if patch.addsFilter { effects.append(filter(&value)) }
    for translation in all {
      if case .value(let targets, let read) = translation.subject, targets.contains(patch.applyTo) {
        effects.append(read(patch, &value))
      }
    }
    if patch.setsUpRoutes { for override in overrides(&value) { effects.append(override) } }
    guard patch.insertsRoute else { return effects }
    // If the inserted route itself is not translated, its settings have nothing to apply to.
    guard let route = effects[InsertedRoute.self] else { return PatchEffects() }
    if patch.match.context != .gateway, let gap = route.gapAtWorkloads(effects) { value.report.notEnforced(value.path, gap) }
    return effects
  }

  private static func readers(of filter: String) -> (read: Reader, readForRoute: Reader?)? {
    for translation in all {
      if case .httpFilter(filter, let read, let readForRoute) = translation.subject { return (read, readForRoute) }
    }
    return nil
  }

  /// Translates the HTTP filter that a patch adds. A filter without a configuration is read from an empty one.
  private static func filter(_ value: inout Fields) -> (any PatchSettings)? {
    let field = value.has("config") ? "config" : value.spelling("typed_config")
    let name = value.tree("name").text ?? ""
    value.ignore("is_optional", "isOptional")
    if value.tree("config_discovery").exists { return DiscoveredFilter() }
    guard let read = readers(of: EnvoyFilterName.package(named: name, config: value.tree(field)))?.read else { return nil }
    if value.has(field) { return value.typedConfig(field, read) }
    var empty = Fields([], path: value.path / field, report: value.report)
    defer { value.report = empty.report }
    return read(&empty)
  }

  /// Reads the per-route settings of filters, in `typed_per_filter_config`.
  private static func overrides(_ value: inout Fields) -> [FilterOverride] {
    let field = value.has("per_filter_config") ? "per_filter_config" : value.spelling("typed_per_filter_config")
    let names = value.tree(field).entries.map(\.key)
    return value.message(field) { entries in names.compactMap { override(named: $0, &entries) } } ?? []
  }

  /// Reads one filter's entry, which holds the settings either directly or wrapped in Envoy's `FilterConfig`.
  private static func override(named name: String, _ entries: inout Fields) -> FilterOverride? {
    let filter = EnvoyFilterName.current(name)
    let written = entries.tree(name)
    guard EnvoyFilterName.type(of: written)?.hasSuffix(".route.v3.FilterConfig") == true else {
      return override(of: filter, at: name, &entries)
    }
    return entries.typedConfig(name) { wrapper in
      wrapper.ignore("is_optional", "isOptional", "config")
      if wrapper.bool("disabled") == true { return FilterOverride(of: filter, isDisabled: true) }
      return wrapper.tree("config").entries.isEmpty ? FilterOverride(of: filter) : override(of: filter, at: "config", &wrapper)
    }
  }

  private static func override(of filter: String, at field: String, _ fields: inout Fields) -> FilterOverride? {
    let package = EnvoyFilterName.package(named: filter, config: fields.tree(field))
    guard let read = readers(of: package)?.readForRoute else {
      fields.report.notEnforced(fields.path / field, NativeAdvice.sentence("this filter has no settings for routes", [package]))
      return nil
    }
    guard let settings = fields.typedConfig(field, read) else { return nil }
    return settings is DisabledFilter
      ? FilterOverride(of: filter, isDisabled: true)
      : FilterOverride(of: filter, settings as? PatchEffects ?? PatchEffects([settings]))
  }
}
