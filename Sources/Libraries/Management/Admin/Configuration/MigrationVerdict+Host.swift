import MeshActors
import MeshObjects

extension MigrationVerdict {
  /// Assesses the files with this host's checks: scripts must compile, and plug-ins need their runtime.
  public static func onThisHost(_ sources: [ConfigSource], namespace: String, adopting classes: [String], nodePorts: NodePorts)
    -> MigrationVerdict
  {
    var settings = ReferenceRules.Settings()
    settings.nodePorts = nodePorts
    return MigrationVerdict(sources, namespace: namespace, adopting: classes, settings: settings) {
      FilterAdmission.findings(for: [$0])
    }
  }
}
