extension TeamRules {
  /// Hides other namespaces' object names in findings about a team's object, unless the team itself wrote the name.
  static func withoutOthersNames(
    _ findings: [Finding], of objects: [MeshObject], in index: ConfigurationIndex, _ settings: ReferenceRules.Settings
  ) -> [Finding] {
    let ofTeams = objects.filter { settings.teams.contains($0.key.namespace) }
    let byName = Dictionary(ofTeams.map { ($0.key.description, $0) }) { first, _ in first }
    func isOfName(_ character: Character) -> Bool { character.isLetter || character.isNumber || "-.".contains(character) }
    return findings.map { finding in
      guard let object = byName[finding.object] else { return finding }
      let visibleNamespaces = [object.key.namespace, settings.rootNamespace, GatewayDefinition.defaultNamespace]
      func isHidden(_ word: Substring) -> Bool {
        let parts = word.split(separator: "/")
        guard parts.count == 2, !visibleNamespaces.contains(String(parts[0])), !index.all(in: String(parts[0])).isEmpty else {
          return false
        }
        return !Set(parts).isSubset(of: object.yaml.split { !isOfName($0) })
      }
      func shown(_ text: String) -> String {
        var result = text
        for word in text.split(whereSeparator: { !isOfName($0) && $0 != "/" }).reversed() where isHidden(word) {
          result = "\(text[..<word.startIndex])(of another namespace)\(result.dropFirst(text[..<word.endIndex].count))"
        }
        return result
      }
      var finding = finding
      finding.reason = shown(finding.reason)
      finding.hint = finding.hint.map(shown)
      return finding
    }
  }
}
