import Primitives

/// The status with which inert objects are created. Helm and Flux wait for Jobs, hooks and claims without end, so these have
/// ended from the start, with a reason that says that nothing has happened.
enum InertStatus {
  private static let reason: JSONValue = "NotRun"

  static func initial(of object: JSONValue, kind: String, at now: Int64) -> JSONValue? {
    // `helm test` must not pass by a test that has not run.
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
      // Helm 3 compares the two numbers instead of reading the condition.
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
