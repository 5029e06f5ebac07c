import AdminProtocol
import MeshObjects
import Primitives

extension Command {
  static let edit = Command(
    "edit", .configure, scope: .cluster, operands: "KIND NAME ... | KIND/NAME ...",
    summary: "change configuration objects in an editor",
    discussion: """
      Opens the objects as YAML in $VISUAL, $EDITOR or vi, and applies what you save as one change. If the change is refused,
      the editor opens again with the reasons. It is also refused if someone else has changed an object meanwhile. To cancel,
      quit without saving.
      """,
    examples: ["EDITOR=nano mesh-node edit vs reviews --wait"],
    options: [
      waitOption,
      .flag("strict", "treat warnings as errors"),
      timeoutOption, namespaceOption,
    ]
  ) { arguments in
    let query = try ObjectQuery(arguments)
    guard !query.names.isEmpty else { throw UsageError("specify what to edit: mesh-node edit KIND NAME") }
    let format = try arguments.format
    let timeout = try arguments.duration("timeout") ?? OptionDefault.changeTimeout
    let client = try AdminClient(arguments)
    let objects = try query.objects(client)
    try query.checkAllThere(objects)
    if let secret = objects.first(where: { $0.objectKind == .secret }) {
      throw CommandFailure(
        "values of Secrets are never printed: apply '\(secret.name)' again, or use mesh-node secret create with --replace")
    }
    let editor = try Editor()
    var draft = ObjectDraft(objects)
    while true {
      guard draft.take(try editor.edit(draft.text)) else {
        guard draft.wasRefused else {
          editor.remove()
          try showNoChange(at: client, as: format, table: ["Nothing was changed."])
          return .done
        }
        throw CommandFailure("nothing was changed; what you wrote is in \(editor.path)")
      }
      let request = ApplyRequest(
        sources: [ConfigSource(name: ObjectDraft.name, text: draft.body)], dryRun: false, strict: arguments.flag("strict"),
        wait: arguments.flag("wait"), timeoutMilliseconds: Int(timeout.inMilliseconds),
        namespace: arguments.namespace, namespaceIsFixed: false)
      do {
        let report = try client.call(AdminAPI.apply, request, timeout: timeout + .seconds(5))
        editor.remove()
        return try conclude(report, as: format, dryRun: false, waited: request.wait)
      } catch let refusal as AdminFailure where refusal.code == .invalid {
        draft.refuse(refusal)
      } catch {
        Terminal.errorLine("what you wrote is in \(editor.path)")
        throw error
      }
    }
  }
}

/// Objects as shown in an editor, below a header with messages about them.
struct ObjectDraft {
  static let name = "what was edited"
  /// The objects' YAML, without the header.
  private(set) var body: String
  /// Why the last attempt to apply the draft was rejected.
  private var reasons: [String] = []

  init(_ objects: [StoredObjectInfo]) { body = objects.map(\.versionedYAML).joined(separator: "---\n") }

  var wasRefused: Bool { !reasons.isEmpty }

  private static let head = [
    "Lines at the top that begin with '#' are left out. Saved as it is, or empty, nothing is changed.",
    "What is refused is shown again with the reasons.",
  ]

  var text: String {
    let comments = wasRefused ? Self.head + [""] + reasons : Self.head
    return comments.map { $0.isEmpty ? "#\n" : "# \($0)\n" }.joined() + body
  }

  /// Accepts the text saved in the editor; false if it is unchanged.
  mutating func take(_ edited: String) -> Bool {
    let lines = edited.split(separator: "\n", omittingEmptySubsequences: false)
    let saved = lines.drop { $0.hasPrefix("#") }.joined(separator: "\n")
    guard saved != body, saved.contains(where: { !$0.isWhitespace }) else { return false }
    body = saved
    return true
  }

  /// Records a rejection, with line numbers adjusted to what the editor will show.
  mutating func refuse(_ refusal: AdminFailure) {
    // The header will consist of `head`, an empty comment, the message, and a line for each finding.
    let headerLineCount = Self.head.count + 2 + refusal.findings.count
    let findings = refusal.findings.map { finding in
      var finding = finding
      if finding.line > 0 { finding.line += headerLineCount }
      return finding
    }
    reasons = ([refusal.message] + findingLines(findings, isStyled: false)).map(Terminal.clean)
  }
}
