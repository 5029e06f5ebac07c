import Primitives

/// The memory budget for the compiled configuration (docs/internals/compilation.md). Validation rejects a change that exceeds
/// it, and the compiler excludes stored objects that do.
///
/// While all objects fit, a change recomputes only the costs of the objects that it affects. Otherwise the smallest objects are
/// admitted first. The choice depends only on the stored objects, not on the order in which a node received them, so all nodes
/// exclude the same ones.
package struct CompileBudget: Sendable {
  /// The annotation on the mesh's ConfigMap that overrides the budget, in MiB.
  static let annotation = "mesh-node.io/compile-budget-mib"

  private let domain: String
  private(set) var limit = BudgetLimits.mebibytes << 20
  private var footprints: [ObjectKey: Footprint] = [:]
  /// The total size of each part that objects embed, and the objects that embed it.
  private var provided: [Footprint.Part: Footprint.Size] = [:]
  private var includers: [Footprint.Part: Set<ObjectKey>] = [:]
  /// Changes since the last `settle`; nil: the object is gone.
  private var pending: [ObjectKey: Footprint?] = [:]

  private var products = ProductTable()
  /// The sum of the admitted objects' own costs, without the products.
  private var own = 0
  /// Objects that do not fit, each with the bytes that it would take. Valid after `settle`.
  package private(set) var leftOut: [ObjectKey: Int] = [:]

  package init(domain: String) { self.domain = domain }

  /// The estimated compiled size in bytes of the objects within the budget. Valid after `settle`.
  package var used: Int { own + products.total }

  package mutating func put(_ object: StoredObject) {
    pending[object.key] = Footprint(object, domain: domain)
    if object.key == MeshConfiguration.key { limit = (Self.mebibytes(in: object.object.meta) ?? BudgetLimits.mebibytes) << 20 }
  }

  package mutating func remove(_ key: ObjectKey) {
    pending[key] = .some(nil)
    if key == MeshConfiguration.key { limit = BudgetLimits.mebibytes << 20 }
  }

  /// Applies the pending changes and recomputes which objects fit.
  package mutating func settle() {
    if pending.isEmpty { return }
    var affected = Set(pending.keys)
    var parts: Set<Footprint.Part> = []
    for (key, new) in pending {
      for footprint in [footprints[key], new] { parts.formUnion(footprint?.draft.provided.map(\.part) ?? []) }
    }
    for part in parts { affected.formUnion(includers[part] ?? []) }

    // While everything fits, refund the affected objects and charge them anew. Otherwise `admitSmallestFirst` starts from zero.
    var fits = leftOut.isEmpty
    if fits { for key in affected { charge(key, sign: -1) } }
    for (key, new) in pending {
      index(key, sign: -1)
      footprints[key] = new
      index(key, sign: 1)
    }
    pending = [:]
    for key in affected where fits { fits = admit(key) }
    if !fits || used > limit { admitSmallestFirst() }
  }

  /// Returns the objects that would exceed the budget if these were applied, without changing the budget's state.
  mutating func excess(of objects: [StoredObject]) -> (leftOut: [ObjectKey: Int], limit: Int) {
    settle()
    let before = (footprints: objects.map { footprints[$0.key] }, leftOut: leftOut, limit: limit)
    for object in objects { put(object) }
    let changed = Set(pending.keys)
    settle()
    defer {
      // Undo the trial. The old footprints take effect with the next `settle`.
      for (object, old) in zip(objects, before.footprints) { pending[object.key] = .some(old) }
      limit = before.limit
    }
    return (leftOut.filter { changed.contains($0.key) || before.leftOut[$0.key] == nil }, limit)
  }

  /// Returns the bytes that a namespace's objects add, including costs multiplied with other objects, even if over budget.
  ///
  /// - Parameter keys: the keys of the stored objects that `objects` replace.
  func bytes(addedBy objects: [StoredObject], replacing keys: [ObjectKey]) -> Int {
    var budget = self
    for key in keys + objects.map(\.key) { budget.remove(key) }
    budget.settle()
    let others = budget.used
    for object in objects { budget.put(object) }
    budget.settle()
    return budget.used - others + objects.sum { budget.leftOut[$0.key] ?? 0 }
  }

  /// Returns the objects as the compiler sees them after applying the budget, for other code that cross-references them.
  package static func fitting(_ objects: [StoredObject], domain: String) -> [StoredObject] {
    var budget = CompileBudget(domain: domain)
    for object in objects { budget.put(object) }
    budget.settle()
    if budget.leftOut.isEmpty { return objects }
    return objects.compactMap { budget.leftOut[$0.key] == nil ? $0 : $0.fallback }
  }

  static func mebibytes(in meta: ObjectMeta) -> Int? {
    meta.annotations[annotation].flatMap { Int($0) }.flatMap { BudgetLimits.mebibytesAllowed.contains($0) ? $0 : nil }
  }

  // MARK: Counting

  /// Enters an object into `provided` and `includers` if `sign` is 1, and takes it out if `sign` is -1.
  private mutating func index(_ key: ObjectKey, sign: Int) {
    guard let draft = footprints[key]?.draft else { return }
    for (part, size) in draft.provided {
      let old = provided[part] ?? Footprint.Size()
      let new = Footprint.Size(bytes: old.bytes + sign * size.bytes, items: old.items + sign * size.items)
      provided[part] = new == Footprint.Size() ? nil : new
    }
    for part in draft.inclusions.flatMap(\.parts) {
      if sign > 0 { includers[part, default: []].insert(key) } else { includers[part]?.remove(key) }
      if includers[part]?.isEmpty == true { includers[part] = nil }
    }
  }

  /// An object's `unit`, plus the smallest part of each of its inclusions.
  private func unit(of draft: Footprint.Draft) -> Int {
    draft.inclusions.reduce(draft.unit) { sum, inclusion in
      let sizes = inclusion.parts.lazy.map { provided[$0] ?? Footprint.Size() }
      return sum
        + (sizes.map { min($0.bytes, BudgetLimits.saturation) + saturatingProduct($0.items, inclusion.perItem) }.min() ?? 0)
    }
  }

  /// Adds an object's costs to the totals if `sign` is 1, and refunds them if `sign` is -1.
  private mutating func charge(_ key: ObjectKey, sign: Int) {
    guard let draft = footprints[key]?.draft else { return }
    let unit = unit(of: draft)
    own += sign * draft.own.value(unit: unit)
    for term in draft.terms { products.add(term, amount: sign * term.amount.value(unit: unit)) }
  }

  /// Charges an object if it fits. Its own size is checked first, as that includes the bookkeeping for its multiplied costs.
  private mutating func admit(_ key: ObjectKey) -> Bool {
    guard let draft = footprints[key]?.draft else { return true }
    guard used + draft.own.value(unit: unit(of: draft)) <= limit else { return false }
    charge(key, sign: 1)
    if used <= limit { return true }
    charge(key, sign: -1)
    return false
  }

  /// Readmits all objects, smallest first, so that the largest are the ones excluded.
  private mutating func admitSmallestFirst() {
    var sizes = footprints.mapValues { $0.draft.own.value(unit: unit(of: $0.draft)) }
    func ascending() -> [ObjectKey] {
      sizes.map { ($0.value, footprints[$0.key]?.created ?? 0, $0.key) }.sorted(by: <).map(\.2)
    }
    // An object that does not fit even by its own size must not multiply the cost of others.
    var room = limit
    let candidates = ascending().prefix { key in
      room -= sizes[key] ?? 0
      return room >= 0
    }.compactMap { key in footprints[key].map { (key: key, draft: $0.draft, unit: unit(of: $0.draft)) } }
    // An object's full size includes its products, so sum all counts first, and then multiply each size by its count.
    var counts = ProductTable()
    for (_, draft, unit) in candidates {
      for term in draft.terms where term.factor == .count { counts.add(term, amount: term.amount.value(unit: unit)) }
    }
    for (key, draft, unit) in candidates {
      for term in draft.terms where term.factor == .size {
        sizes[key, default: 0] += saturatingProduct(counts.count(for: term), term.amount.value(unit: unit))
      }
    }
    products = ProductTable()
    own = 0
    leftOut = [:]
    for key in ascending() where !admit(key) { leftOut[key] = sizes[key] }
  }
}
