import MeshActors
import MeshObjects

extension MigrationVerdict {
  /// With the checks that a node on this host would make: scripts are compiled, and plug-ins need their runtime.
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
