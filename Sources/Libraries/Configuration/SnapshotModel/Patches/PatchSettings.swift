/// The translated settings of an EnvoyFilter patch. Each translation has its own type, which is its lookup key.
public protocol PatchSettings: Hashable, Sendable {}

extension PatchSettings {
  fileprivate func isEqual(to other: any PatchSettings) -> Bool { self == other as? Self }
}

/// The settings of one patch, of whatever types.
public struct PatchEffects: PatchSettings {
  public private(set) var all: [any PatchSettings] = []

  public init(_ all: [any PatchSettings] = []) { self.all = all }

  public var isEmpty: Bool { all.isEmpty }

  public subscript<Settings: PatchSettings>(_ type: Settings.Type) -> Settings? {
    for case let settings as Settings in all { return settings }
    return nil
  }

  public mutating func append(_ settings: (any PatchSettings)?) {
    if let settings { all += (settings as? PatchEffects)?.all ?? [settings] }
  }

  public static func == (a: Self, b: Self) -> Bool { a.all.elementsEqual(b.all) { $0.isEqual(to: $1) } }

  public func hash(into hasher: inout Hasher) { for settings in all { settings.hash(into: &hasher) } }
}

/// One entry of `typed_per_filter_config`.
public struct FilterOverride: PatchSettings {
  /// The name under which the filter was inserted.
  public var filter: String
  public var isDisabled: Bool
  public var effects: PatchEffects

  public init(of filter: String, isDisabled: Bool = false, _ effects: PatchEffects = PatchEffects()) {
    self.filter = filter
    self.isDisabled = isDisabled
    self.effects = effects
  }
}

/// Marks a filter as disabled for a route by the filter's own per-route `disabled: true` setting.
public struct DisabledFilter: PatchSettings {
  public init() {}
}
