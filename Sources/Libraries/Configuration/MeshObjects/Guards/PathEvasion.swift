import SnapshotModel

/// A path rule that clients can bypass, because the application normalises some paths differently from the policy.
struct PathEvasion: Sendable {
  let path: FieldPath
  /// The reason, phrased as a single clause.
  let reason: String
  let remedy: String

  init?(_ object: MeshObject, under mode: PathNormalizationMode) {
    guard case .authorizationPolicy(let policy) = object.spec, policy.action != .audit, !PolicyRules.isDryRun(object.meta)
    else { return nil }
    for list in policy.valueLists where list.attribute == .path || list.attribute == .target {
      let keepsOut: Bool = (policy.action == .allow) == list.isNegated
      if list.values.contains(where: { ["*", "/*", "/{**}"].contains($0) }) { continue }
      // Allowing an exact path is safe, because it admits no other spelling.
      guard let index = list.values.firstIndex(where: { keepsOut || $0.contains("*") }) else { continue }
      let value = String(list.values[index].prefix(80))
      let spellings: [String] = Self.spellings(evading: value, keepsOut: keepsOut, under: mode)
      path = list.path[index]
      reason =
        "a client can \(keepsOut ? "evade the rule for" : "reach other paths through") '\(value)' with "
        + "\(spellings.joined(separator: " or ")) in the path, if the application normalises more than the mesh"
      // No setting of the mesh strips `;`.
      let isClosedByNormalization: Bool = mode != .decodeAndMergeSlashes && spellings.count > 1
      let exact: String = "where the application drops ';' parameters, as Tomcat does, allow only exact paths"
      remedy =
        isClosedByNormalization
        ? "set pathNormalization: {normalization: DECODE_AND_MERGE_SLASHES} in the mesh's settings; \(exact)" : exact
      return
    }
    return nil
  }

  private static func spellings(evading value: String, keepsOut: Bool, under mode: PathNormalizationMode) -> [String] {
    // A suffix rule such as `*.css` also allows `/admin;.css`.
    if !keepsOut && value.hasPrefix("*") { return ["';'"] }
    var found: [String] = mode == .none ? ["'/../'"] : []
    if keepsOut, mode != .mergeSlashes, mode != .decodeAndMergeSlashes { found.append("'//'") }
    if mode != .decodeAndMergeSlashes { found += keepsOut ? ["'%2F'", "'..%2f'"] : ["'..%2f'"] }
    return found + [keepsOut ? "';'" : "'..;'"]
  }
}
