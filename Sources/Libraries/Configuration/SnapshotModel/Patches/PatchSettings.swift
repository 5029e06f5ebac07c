/// The result of translating a patch of an EnvoyFilter. Each translation has a type of its own, by which its users find it.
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

/// The result of reading a filter's own form of `disabled: true` for a route.
public struct DisabledFilter: PatchSettings {
  public init() {}
}
