/// The objects of which a node has one, and which all of its workers use. Each of them is safe to use from any thread.
struct SharedByWorkers: Sendable {
  let resolver: Resolver
  let overload: OverloadManager
  let deferredAccepts: DeferredAccepts
  let budgets: RateLimitBudgets
  let logins: SharedLoginState
  let peerTable: PeerTable
  let portOwners: RemotePortOwners
  let filterStores: FilterStores
}
