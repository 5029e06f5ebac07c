/// Keeps the running total of all count × size costs. Adding or removing a term takes time independent of the table's size.
struct ProductTable: Sendable {
  /// One factor of a cost. Its value is the sum of the ungrouped terms plus the largest group's sum.
  private struct Factor {
    private var ungrouped = 0
    /// The first group is stored inline, because nearly all factors have at most one.
    private var first = (group: "", amount: 0)
    private var others: [String: Int] = [:]
    private var largestOther = 0

    var value: Int { ungrouped + max(first.amount, largestOther) }

    mutating func add(_ amount: Int, to group: String?) {
      guard let group else {
        ungrouped += amount
        return
      }
      let fitsInline: Bool = first.group == group || first.amount == 0
      if others[group] == nil, fitsInline {
        first = (group, first.amount + amount)
        return
      }
      let old = others[group] ?? 0
      others[group] = old + amount == 0 ? nil : old + amount
      let hasLargestShrunk: Bool = amount < 0 && old == largestOther
      largestOther = hasLargestShrunk ? others.values.max() ?? 0 : max(largestOther, old + amount)
    }
  }

  private struct Factors {
    var count = Factor()
    var size = Factor()
    var product: Int { saturatingProduct(count.value, size.value) }
  }

  private var products: [Footprint.Product: Factors] = [:]
  private(set) var total = 0

  /// Adds `amount` to one factor of each of the term's products. A negative amount undoes an earlier addition.
  mutating func add(_ term: Footprint.Term, amount: Int) {
    if amount == 0 { return }
    Self.forEachProduct(of: term) { product in
      var factors = products.removeValue(forKey: product) ?? Factors()
      total -= factors.product
      switch term.factor {
      case .count: factors.count.add(amount, to: term.group)
      case .size: factors.size.add(amount, to: term.group)
      }
      total += factors.product
      if factors.count.value > 0 || factors.size.value > 0 { products[product] = factors }
    }
  }

  /// Returns the total count by which a `size` term is multiplied.
  func count(for term: Footprint.Term) -> Int {
    var count = 0
    Self.forEachProduct(of: term) { count = min(BudgetLimits.saturation, count + (products[$0]?.count.value ?? 0)) }
    return count
  }

  /// Calls `body` for each scope and name of the term. With `isForWildcardsAbove`, all wildcards above a name replace that
  /// name.
  private static func forEachProduct(of term: Footprint.Term, _ body: (Footprint.Product) -> Void) {
    for name in term.names {
      var next = term.isForWildcardsAbove ? Footprint.wildcard(above: name) : name
      while let name = next {
        for scope in term.scopes { body(Footprint.Product(kind: term.kind, scope: scope, name: name)) }
        next = term.isForWildcardsAbove ? Footprint.wildcard(above: name) : nil
      }
    }
  }
}
