import SnapshotModel

extension LocalWorkload {
  /// Puts a filter before the router, for the requests that come to the workload or pass the gateway.
  mutating func insert(_ filter: (some PatchSettings)?) {
    guard let filter else { return }
    var all = patches ?? WorkloadPatches()
    let (name, scope) = ("filter \(all.filters.count)", PatchScope(PatchMatch(context: isGateway ? .gateway : .inbound)))
    all.filters.append(FilterPatch(id: name, name: name, .last, in: scope, PatchEffects([filter])))
    patches = all
  }
}
