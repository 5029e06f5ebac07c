extension MeshObject {
  /// Whether this is an AuthorizationPolicy that tells the account from others of its namespace, in any trust domain.
  public func singlesOut(account: String, of namespace: String) -> Bool {
    guard case .authorizationPolicy(let policy) = spec else { return false }
    return policy.valueLists.contains { list in
      switch list.attribute {
      case .serviceAccount:
        list.values.contains("\(namespace)/\(account)") || (key.namespace == namespace && list.values.contains(account))
      case .principal: list.values.contains { Self.principal($0, singlesOut: account, after: "/ns/\(namespace)/sa/") }
      default: false
      }
    }
  }

  /// A pattern that ends or begins with `*` counts if it spells a part of the account's name.
  private static func principal(_ pattern: String, singlesOut account: String, after stem: String) -> Bool {
    if pattern.hasSuffix("*") { return account.indices.contains { pattern.hasSuffix("\(stem)\(account[...$0])*") } }
    let path: String = stem + account
    return pattern.hasSuffix(path) || (pattern.hasPrefix("*") && path.hasSuffix(pattern.dropFirst()))
  }
}
