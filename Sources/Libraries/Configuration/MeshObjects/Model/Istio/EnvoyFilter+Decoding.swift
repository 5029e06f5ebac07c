import SnapshotModel

extension ConfigLimits {
  /// The most patches per EnvoyFilter. Each is matched against every local workload per compile, and on a route's first request.
  static let patchesMax = 1024
}

extension EnvoyFilter: FieldDecodable {
  init(_ fields: inout Fields) {
    workloadSelector = (fields.object("workloadSelector") as WorkloadSelector?)?.labels
    targets = fields.list("targetRefs")
    priority = fields.int("priority", in: Int(Int32.min)...Int(Int32.max)) ?? 0
    patches = fields.list("configPatches")
    if patches.count > ConfigLimits.patchesMax {
      fields.report.errorUnlessStored(
        fields.path / "configPatches", "at most \(ConfigLimits.patchesMax) patches",
        hint: "write one patch with a wider match for those that are alike")
    }
    if targets.count > 16 { fields.error("targetRefs", "at most 16 targetRefs") }
    if workloadSelector != nil && !targets.isEmpty {
      fields.error("targetRefs", "only one of targetRefs or workloadSelector can be set")
    }
  }
}

extension EnvoyFilter.Patch: FieldDecodable {
  init(_ fields: inout Fields) {
    let target: EnvoyFilter.Target? = fields.name("applyTo")
    let written: EnvoyFilterMatch? = fields.object("match")
    let change: Change? = fields.object("patch")
    if fields.report.hasErrors { return }
    guard let target else {
      fields.error("applyTo", "required")
      return
    }
    guard let change else {
      fields.error("patch", "missing patch")
      return
    }
    applyTo = target
    operation = change.operation
    filterClass = change.filterClass
    if let written {
      match = written.conditions
      proxy = written.proxy
      filter = written.filter
      subFilter = written.subFilter
    }
    if filterClass != .unspecified && target != .httpFilter {
      fields.report.warning(fields.path / "patch" / "filterClass", "has an effect only with HTTP_FILTER")
    }
    for (part, owners) in EnvoyFilterMatch.owners where written?.parts.contains(part) == true && !owners.contains(target) {
      fields.error("match", "a match on \(part) does not fit applyTo \(target.rawValue)")
    }
    let path = fields.path / "patch" / "value"
    switch (change.value, operation) {
    case (nil, .remove): break
    case (nil, _): fields.error("patch", "missing patch value for non-remove operation")
    case (_, .remove): fields.report.warning(path, "has no effect with REMOVE")
    case (let entries?, _): translate(entries, at: path, into: &fields.report)
    }
  }

  /// Reads the patch's value into `name`, `words`, `isDisabled` and `effects`, and reports the fields that are not translated.
  private mutating func translate(_ entries: [YAMLEntry], at path: FieldPath, into report: inout Report) {
    var value = Fields(entries, path: path, report: report)
    name = value.string("name") ?? ""
    if applyTo == .httpFilter || applyTo == .extensionConfig { name = EnvoyFilterName.current(name) }
    words = adviceKeywords(in: entries)
    let findingsBefore = value.report.findings.count
    if addsFilter { isDisabled = value.envoyBool("disabled") ?? false }
    effects = PatchTranslation.effects(of: self, &value)
    if !effects.isEmpty { value.reportUntranslated() }
    if !effects.isEmpty, operation == .mergeAndReplaceList, setsUpRoutes {
      value.report.notEnforced(path.enclosing / "operation", "the lists of routes are added to, as with MERGE")
    }
    // Tolerate errors in stored patches, because earlier releases accepted fields that they did not parse.
    if value.report.forgiveStored(from: findingsBefore) { effects = PatchEffects() }
    report = value.report
  }

  /// The words under which `NativeAdvice` may know the patch: the name of an Istio filter, the package of an Envoy filter, and
  /// the field names of the filter's settings, of the route action and of the value itself.
  private func adviceKeywords(in entries: [YAMLEntry]) -> [String] {
    let config = DocumentTree(entries.first { ["typed_config", "typedConfig"].contains($0.key) }?.value)
    let settings = config["value"].exists ? config["value"] : config
    let istioName: [String] = name.hasPrefix("istio.") ? [String(name.dropFirst("istio.".count))] : []
    let package: [String] =
      config.exists || applyTo == .httpFilter ? [EnvoyFilterName.package(named: name, config: config)] : []
    let routeAction = DocumentTree(entries.first { $0.key == "route" }?.value)
    let keys: [String] = settings.entries.map(\.key) + routeAction.entries.map(\.key) + entries.map(\.key)
    return istioName + package + keys.filter { !["@type", "name", "route", "typed_config", "typedConfig"].contains($0) }
  }

  private struct Change: FieldDecodable {
    let operation: EnvoyFilter.Operation
    let filterClass: EnvoyFilter.FilterClass
    let value: [YAMLEntry]?

    init(_ fields: inout Fields) {
      let named: EnvoyFilter.Operation? = fields.name("operation")
      if named == nil && !fields.report.hasErrors { fields.error("operation", "required") }
      operation = named ?? .merge
      filterClass = fields.name("filterClass") ?? .unspecified
      value = fields.entries(of: "value")
    }
  }
}
