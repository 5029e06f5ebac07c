import Primitives

/// Finds detached services that have not been restarted yet. A service leaves the mesh's slice only when it stops.
public enum DetachedUnits {
  public static var running: [String] {
    guard let root = ControlGroup.mountPoint else { return [] }
    let attached = Set(AttachedUnit.all.flatMap(\.optionsFile.controlGroups))
    func services(below path: String) -> [String] {
      guard let group = try? ControlGroup(path), !attached.contains(group) else { return [] }
      let names = SystemFile.names(in: root + path)
      if AttachedUnit.isOwnSlice(group) { return names.filter { $0.hasSuffix(".service") }.map(ControlGroup.unitName) }
      return names.filter { $0.hasSuffix(".slice") }.flatMap { services(below: "\(path)/\($0)") }
    }
    return services(below: "").sorted()
  }
}
