import HTTPCodec
import SnapshotModel
import Telemetry

extension HeaderBlock {
  /// Applies the mutations one after another. The fields that frame a message, and those of the mesh itself, stay as they are.
  ///
  /// - Parameters:
  ///   - values: fills in `%…%` operators. If it is nil, values with operators are left out.
  ///   - isOfClient: whether a client sent these headers. An overwritten one is then removed in every spelling, even if it expands to nothing.
  public mutating func apply(_ mutations: [HeaderChange], _ values: (some CommandValues)?, isOfClient: Bool = false) {
    var room = TrafficLimits.copiedHeaderBytesMax
    for mutation in mutations where isOfClient && mutation.action == .overwrite {
      removeOtherSpellings(of: mutation.field.name)
    }
    for mutation in mutations {
      guard let name = HeaderName(bytes: mutation.field.name), name.known.isForAuthorizers else { continue }
      var value = mutation.field.value
      if let format = mutation.field.format {
        value = room > 0 ? values.map { format.headerValue($0) } ?? [] : []
        room -= value.count
      }
      if isOfClient, mutation.action == .overwrite, mutation.field.format != nil { remove(name) }
      switch mutation.action {
      case .remove: remove(name)
      case _ where value.isEmpty && !mutation.keepsEmptyValue: break
      case .append: add(name, value)
      case .addIfAbsent: if self.value(name) == nil { add(name, value) }
      case .overwriteIfPresent: if self.value(name) != nil { set(name, value) }
      case .overwrite: set(name, value)
      }
    }
  }
}
