import Primitives

/// Plans the adoption of Compose projects, each as a whole and in a namespace of its own.
struct ProjectAdoption {
  typealias Program = HostSurvey.Program

  let survey: HostSurvey
  let wishes: AdoptionOptions

  /// Whether a container is attached with its Compose project. One that the operator names is attached separately.
  func isAttachedWithProject(_ program: Program) -> Bool {
    program.project != nil && !wishes.only.contains(program.id) && wishes.names[program.id] == nil
  }

  func add(_ chosen: [Program], to plan: inout AdoptionPlan) {
    for (project, programs) in Dictionary(grouping: chosen, by: { $0.project ?? "" }).sorted(by: { $0.key < $1.key }) {
      let members = survey.programs.filter { $0.project == project }
      if let reason = reasonToSkip(project, members) {
        plan.skipped += programs.map { AdoptionPlan.Skipped(program: $0.id, reason: reason) }
      } else {
        plan.steps.append(step(for: project, programs, members))
      }
    }
  }

  private func reasonToSkip(_ project: String, _ members: [Program]) -> String? {
    if members.contains(where: \.isAttached) { return "a part of its project \(project) is attached already" }
    let namespace: String = wishes.options.contains("--namespace") ? survey.namespace : ServiceName.made(of: project)
    let names = Set(members.compactMap(\.alias).map { ServiceName.made(of: $0) })
    guard let rivals = survey.nameHolders.rivals(ofProjectWith: names, in: namespace) else { return nil }
    return "the namespace \(namespace) has \(rivals) already; "
      + "run mesh-node attach --compose \(project) with --join to share their services, or with --namespace NAME"
  }

  private func step(for project: String, _ programs: [Program], _ members: [Program]) -> AdoptionPlan.Step {
    let services = Set(programs.compactMap(\.alias))
    let left = Set(members.filter { $0.obstacle == nil }.compactMap(\.alias)).subtracting(services).sorted()
    var warnings = ["its unpublished ports stay closed to other hosts and networks until an ALLOW policy applies"]
    let published = Set(programs.filter { !$0.publishedPorts.isEmpty }.compactMap(\.alias)).sorted()
    if !published.isEmpty {
      let ports = published.map { service in
        let numbers = Set(programs.filter { $0.alias == service }.flatMap(\.publishedPorts)).sorted()
        return AdoptionPlanner.list(numbers.map { "\(service):\($0)" })
      }
      warnings.append("the mesh leads all workloads to \(ports.joined(separator: ", ")), past any firewall")
      warnings.append("STRICT and ALLOW policies will refuse the outside clients of \(published.joined(separator: ", "))")
    }
    return AdoptionPlan.Step(
      kind: .project, program: project, service: services.sorted().joined(separator: ", "), ports: [],
      arguments: ["attach", "--compose", project] + left.flatMap { ["--except", $0] } + wishes.options,
      warnings: warnings,
      possibleHTTPPorts: [])
  }
}
