import MeshObjects
import Sites
import SnapshotModel

extension ReferenceRules.Settings {
  /// Returns these settings with the hosts and ports of the services that the sites export.
  func importing(from sites: [SiteView]) -> Self {
    var settings: Self = self
    for site in sites {
      for service in site.services {
        let own: String = "\(service.name).\(service.namespace).svc.\(domain)"
        let takesOwnName: Bool = site.record.relation == .host && !registeredHosts.contains(own)
        for host in [ExportedService.host(service.name, in: service.namespace)] + (takesOwnName ? [own] : []) {
          settings.registeredHosts.insert(host)
          settings.registeredPorts[host, default: []].formUnion(service.ports.map(\.number))
        }
        settings.hasImports = true
      }
    }
    return settings
  }
}
