import MeshObjects
import Proxy
import SnapshotModel
import WebAssembly

/// Refuses filters that cannot run, since they would fail all requests of their workloads.
package enum FilterAdmission {
  package static func findings(for changed: [MeshObject]) -> [Finding] {
    changed.flatMap { object -> [Finding] in
      do {
        for filter in object.extensionFilters {
          if filter.module != nil { _ = try Wasmtime.load() }
          if case .lua(let source) = filter.code { try LuaState.check(source) }
        }
        return try object.extensionFilters.flatMap { try missingAPI(of: $0, in: object) }
      } catch {
        return [Finding(severity: .error, code: Finding.Code.schema, object: object.key.description, reason: "\(error)")]
      }
    }
  }

  /// Finds calls of Lua methods that do not exist here. They are only warnings, since no request may ever reach them.
  private static func missingAPI(of filter: ExtensionFilter, in object: MeshObject) throws -> [Finding] {
    guard case .lua(let source) = filter.code else { return [] }
    return MissingLuaAPI(in: source, known: try LuaState.methods()).warnings.map {
      Finding(severity: .warning, code: Finding.Code.schemaWarning, object: object.key.description, reason: $0)
    }
  }
}
