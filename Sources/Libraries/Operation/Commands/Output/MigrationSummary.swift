import MeshObjects
import Primitives

/// Formats a `MigrationVerdict`: counts by kind, causes by frequency, and the steps that the verdict assumes.
struct MigrationSummary {
  private typealias Outcome = MigrationVerdict.Outcome
  let verdict: MigrationVerdict

  /// The most causes shown per outcome. The rest mostly occur once, and `-o json` lists all.
  private static let causesMax = 25

  var lines: [String] {
    if verdict.objects.isEmpty { return steps.isEmpty ? ["These files have no object of Istio or the Gateway API."] : steps }
    let sections = [counts] + Outcome.allCases.map(causes) + [steps, conclusion]
    return Array(sections.filter { !$0.isEmpty }.joined(separator: [""]))
  }

  private var counts: [String] {
    var table = Table(columns: ["KIND"] + Outcome.allCases.map { $0.title.uppercased() })
    for (kind, objects) in Dictionary(grouping: verdict.objects, by: \.kind).sorted(by: { $0.key < $1.key }) {
      table.row(
        [kind] + Outcome.allCases.map { outcome in objects.count { $0.outcome == outcome } }.map { $0 == 0 ? "" : "\($0)" })
    }
    return table.lines
  }

  private func causes(of outcome: Outcome) -> [String] {
    var places: [String: [String]] = [:]
    for object in verdict.objects where object.outcome == outcome {
      for (message, causes) in Dictionary(grouping: object.causes, by: \.message) {
        let field = causes.first.flatMap { $0.path.isEmpty || $0.path == "kind" ? nil : " \($0.path)" } ?? ""
        places[message, default: []].append(
          "\(object.kind) \(object.name)\(field), \(object.file):\(causes.first?.line ?? object.line)")
      }
    }
    guard !places.isEmpty else { return [] }
    // The most frequent cause comes first, and equally frequent ones are sorted by their message.
    let sorted = places.sorted { ($1.value.count, $0.key) < ($0.value.count, $1.key) }
    let shown = sorted.prefix(Self.causesMax).flatMap { message, places in
      let more = places.count > 1 ? " and \(places.count - 1) more" : ""
      return ["  \(Terminal.clean(message))", Terminal.styled("      \(Terminal.clean(places[0]))\(more)", .dim)]
    }
    let rest = sorted.count - Self.causesMax
    return [Terminal.styled("\(outcome.title):", .bold)] + shown
      + (rest > 0 ? ["  and \(rest) more causes: -o json has all"] : [])
  }

  private var steps: [String] {
    guard !verdict.steps.isEmpty else { return [] }
    return [Terminal.styled("To do besides applying the files:", .bold)]
      + verdict.steps.flatMap { step in ["  " + step.reason] + (step.command.map { ["      " + $0] } ?? []) }.map(
        Terminal.clean)
  }

  private var conclusion: [String] {
    let inForce = verdict.count(.inForce)
    let served = verdict.served
    let unrendered = verdict.count(.notRendered)
    var lines = [
      served == 0
        ? "Istio would serve none of these objects as they are."
        : "In force: \(inForce) of \(served) objects that Istio would serve (\(inForce * 100 / served) %)."
    ]
    let guards = verdict.objects.count {
      $0.outcome == .notIstios
        && $0.causes.contains { [Finding.Code.unenforcedGuard, Finding.Code.droppedGuard].contains($0.code) }
    }
    if guards > 0 { lines.append("Access controls of other products, which `apply` refuses: \(guards).") }
    if unrendered > 0 { lines.append("Not judged, since they are templates or patches: \(unrendered).") }
    if verdict.warnings > 0 {
      lines.append(
        "Warnings, as of Services and Secrets that these files lack: \(verdict.warnings). `apply --dry-run` lists them.")
    }
    return lines
  }
}

extension MigrationVerdict.Outcome {
  fileprivate var title: String {
    switch self {
    case .inForce: "In force"
    case .partly: "Partly"
    case .withoutEffect: "Without effect"
    case .refused: "Refused"
    case .notIstios: "Not Istio's"
    case .notRendered: "Not rendered"
    }
  }
}
