import SnapshotModel

/// Runs the plug-ins, scripts and external processors of one phase, and those of earlier phases that have not run.
enum FilterStep {
  static func run(_ phase: FilterPhase, _ request: some RequestSubject, _ pipeline: AdmissionPipeline) -> StepResult {
    .runs(pipeline.filters?.start(through: phase, on: request.worker) ?? [])
  }
}
