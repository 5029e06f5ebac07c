import Admin
import Capture

/// The services of `--service-check` that workloads belong to which are about to be detached.
struct CheckedServices {
  private let client: AdminClient?
  private let before: [ServiceInfo]

  init(of files: [OptionsFile], client: AdminClient?) {
    self.client = client
    let names = Set(files.flatMap { file in file.checkedServices.map { [file.service?.namespace ?? "default", $0] } })
    before =
      names.isEmpty ? [] : ((try? client?.call(AdminAPI.services)) ?? []).filter { names.contains([$0.namespace, $0.name]) }
  }

  /// For when the workloads have gone. Forgets the names that have none left, and returns warnings.
  func conclude() async -> [String] {
    let now = before.isEmpty ? [] : (try? client?.call(AdminAPI.services)) ?? []
    var warnings: [String] = []
    for (id, old) in Dictionary(grouping: before, by: { "\($0.namespace)/\($0.name)" }).sorted(by: { $0.key < $1.key }) {
      let left = now.filter { "\($0.namespace)/\($0.name)" == id }.flatMap(\.endpoints).map(\.health)
      if old.flatMap(\.endpoints).contains(where: { $0.health == "healthy" }), !left.contains("healthy") {
        warnings.append(
          "\(id) has no healthy endpoint left, so new calls to that name fail; give its clients the server's address")
      }
      if left.allSatisfy({ $0 == "leaving" }), let warning = await client?.forgetDetached(old[0].name, in: old[0].namespace) {
        warnings.append(warning)
      }
    }
    return warnings
  }
}
