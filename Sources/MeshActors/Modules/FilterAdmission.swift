import MeshObjects
import Proxy
import SnapshotModel
import WebAssembly

/// Refuses filters that cannot run, since they would fail all requests of their workloads.
enum FilterAdmission {
  static func findings(for changed: [MeshObject]) -> [Finding] {
    changed.compactMap { object in
      do {
        for filter in object.extensionFilters {
          if filter.module != nil { _ = try Wasmtime.load() }
          if case .lua(let source) = filter.code { try LuaState.check(source) }
        }
        return nil
      } catch {
        return Finding(severity: .error, code: Finding.Code.schema, object: object.key.description, reason: "\(error)")
      }
    }
  }
}
