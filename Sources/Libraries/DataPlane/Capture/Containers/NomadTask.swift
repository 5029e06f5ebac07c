import Primitives

/// Finds the task of a Nomad container. Its name and only label change with each allocation, so the mesh derives a stable label
/// from its environment.
public enum NomadTask {
  /// `NAMESPACE/JOB/GROUP/TASK`
  public static let label: String = "mesh-node.io/nomad-task"
  private static let allocationLabel: String = "com.hashicorp.nomad.alloc_id"

  public static func isOfNomad(_ labels: [String: String]) -> Bool { labels[allocationLabel] != nil }

  static func adding(to labels: [String: String], variable: (String) -> String?) -> [String: String] {
    guard isOfNomad(labels) else { return labels }
    // Prefer the parent job's ID, because each run of a periodic job has its own ID.
    let parent = variable("NOMAD_JOB_PARENT_ID").flatMap { $0.isEmpty ? nil : $0 }
    guard let job = parent ?? variable("NOMAD_JOB_ID") ?? variable("NOMAD_JOB_NAME"), let group = variable("NOMAD_GROUP_NAME"),
      let task = variable("NOMAD_TASK_NAME")
    else { return labels }
    let parts = [variable("NOMAD_NAMESPACE") ?? "default", job, group, task]
    return labels.merging([label: parts.joined(separator: "/")]) { $1 }
  }

  /// `JOB-GROUP-TASK` as in Nomad's own services, without repeats.
  public static func serviceName(of task: String) -> String {
    var seen: Set<Substring> = []
    return ServiceName.made(
      of: task.split(separator: "/").dropFirst().filter { seen.insert($0).inserted }.joined(separator: "-"))
  }
}
