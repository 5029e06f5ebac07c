/// One document of a repository, read by itself, so that a template does not hide the objects beside it.
struct WrittenDocument {
  let file: String
  /// The number of lines before this document in its file. Positions in `content` are relative to the document.
  let offset: Int
  let content: Result<YAMLNode, YAMLError>
  private let lines: [Substring]

  var tree: DocumentTree { DocumentTree(try? content.get()) }

  /// Splits a file at its `---` lines and parses each part alone. A list yields its items, and a syntax error yields a failure.
  static func all(in source: ConfigSource) -> [WrittenDocument] {
    let lines = String(decoding: source.bytes, as: UTF8.self).split(omittingEmptySubsequences: false) {
      $0 == "\n" || $0 == "\r\n"
    }
    let starts = [0] + lines.indices.dropFirst().filter { lines[$0].hasPrefix("---") }
    return zip(starts, starts.dropFirst() + [lines.count]).flatMap { start, end -> [WrittenDocument] in
      let documentLines = Array(lines[start..<end])
      let (documents, error) = YAMLParser.parse(Array((documentLines.joined(separator: "\n") + "\n").utf8))
      let contents: [Result<YAMLNode, YAMLError>] =
        ChangeSet.expandLists(documents).map { .success($0) } + (error.map { [.failure($0)] } ?? [])
      return contents.map { WrittenDocument(file: source.name, offset: start, content: $0, lines: documentLines) }
    }
  }

  /// Returns the value of `apiVersion` or `kind`, even if the document is not valid YAML.
  func head(_ key: String) -> String? {
    guard case .failure = content else { return tree[key].text }
    return lines.first { $0.hasPrefix("\(key):") }.map { String($0.dropFirst(key.count + 1).filter { !" \"'".contains($0) }) }
  }

  /// Whether a line has a placeholder of Helm, Flux, envsubst or ytt, or one for the reader to fill in.
  func hasPlaceholder(at line: Int) -> Bool {
    if case .failure = content, lines.contains(where: { $0.contains("{{") }) { return true }
    // YAML parses a ytt expression as a comment, so the resulting errors appear on neighbouring fields.
    if lines.contains(where: { $0.contains(": #@ ") || $0.contains("- #@ ") }) { return true }
    guard lines.indices.contains(line - 1) else { return false }
    let text = lines[line - 1]
    let hasVariable = zip(text, text.dropFirst()).contains { $0 == "$" && ($1 == "{" || $1 == "(" || $1.isLetter) }
    let hasBrackets = text.drop { $0 != "<" }.contains(">") && !text.contains("(?")
    // Flux's users name a Namespace `_`, which kustomize replaces.
    return hasVariable || hasBrackets || ["{{", "#@", "###"].contains { text.contains($0) }
      || ["...", "name: _"].contains { text.hasSuffix($0) }
  }
}

/// The parts of a repository's kustomization files that decide what its objects are.
struct Kustomizations {
  private var namespaces: [[Substring]: String] = [:]
  private var patches: Set<[Substring]> = []

  init(_ documents: [WrittenDocument]) {
    for document in documents {
      let path = Self.steps(document.file)
      guard path.last == "kustomization.yaml" || path.last == "kustomization.yml" else { continue }
      let tree = document.tree
      let folder = Array(path.dropLast())
      namespaces[folder] = tree["namespace"].text
      for patch in tree["patches"].items + tree["patchesStrategicMerge"].items {
        if let file = patch.text ?? patch["path"].text { patches.insert(Self.steps(file, from: folder)) }
      }
    }
  }

  func isPatch(_ file: String) -> Bool { patches.contains(Self.steps(file)) }

  /// The namespace from the nearest enclosing kustomization that sets one.
  func namespace(of file: String) -> String? {
    let path = Self.steps(file)
    return path.indices.reversed().lazy.compactMap { namespaces[Array(path[..<$0])] }.first
  }

  /// The components of `path`, relative to `folder`, with `.` and `..` resolved.
  private static func steps(_ path: String, from folder: [Substring] = []) -> [Substring] {
    path.split(separator: "/").reduce(into: folder) { steps, step in
      if step == "..", let last = steps.last, last != ".." {
        steps.removeLast()
      } else if step != "." {
        steps.append(step)
      }
    }
  }
}
