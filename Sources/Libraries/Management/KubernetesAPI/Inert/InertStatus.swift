import Primitives

/// The initial status of inert objects. Helm and Flux wait indefinitely for Jobs, hooks and claims, so these are created as
/// finished, with a reason that says that nothing ran.
enum InertStatus {
  private static let reason: JSONValue = "NotRun"

  static func initial(of object: JSONValue, kind: String, at now: Int64) -> JSONValue? {
    // `helm test` must not pass on the strength of a test that never ran.
    let hooks = object[annotation: "helm.sh/hook"]?.string?.split { $0 == "," || $0 == " " } ?? []
    let isTest = hooks.contains { $0 == "test" || $0 == "test-success" }
    let message = JSONValue.string("mesh-node keeps this \(kind) as an inert record, and has not run it")
    switch kind {
    case "Job":
      let condition: JSONValue = [
        "type": isTest ? "Failed" : "Complete", "status": "True", "reason": reason, "message": message,
        "lastTransitionTime": Timestamp.json(now),
      ]
      var status: JSONValue = ["conditions": [condition]]
      // Helm 3 compares `succeeded` with `completions` instead of reading the condition.
      if !isTest { status[at: "succeeded"] = object[at: "spec", "completions"] }
      return status
    case "Pod": return ["phase": isTest ? "Failed" : "Succeeded", "reason": reason, "message": message]
    case "PersistentVolumeClaim":
      let condition: JSONValue = [
        "type": "Provisioned", "status": "False", "reason": "InertRecord", "message": "mesh-node provides no volumes",
      ]
      return ["phase": "Bound", "conditions": [condition]]
    default: return nil
    }
  }
}
