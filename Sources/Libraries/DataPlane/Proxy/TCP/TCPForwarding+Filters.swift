import SnapshotModel
import Telemetry
import Traffic

extension TCPForwarding: FilteredConnection {
  var attributes: any CallAttributes { ConnectionAttributes(self) }

  func filtersEnded(with refusal: Admission.Refusal) {
    AdmissionPipeline.record(refusal, of: self, at: nil)
    termination = refusal.answer.details
    close()
  }

  func startNetworkFilters() -> [StreamFilter] {
    var filters: [StreamFilter] = []
    if let local = routeInput.sourceLocal {
      let port = routeInput.request.port
      let gateways = snapshot.gateways.filter { $0.localWorkload == local && $0.port == port }.flatMap(\.gateways)
      var selected = SelectedFilters(from: local, port: port, passing: gateways, in: state, isNetwork: true)
      filters = start(&selected)
    }
    guard let target = inboundAdmission?.target, let own = inboundAdmission?.point(in: state).state else { return filters }
    // Opaque bytes on an HTTP port would bypass the HTTP filters, yet the application might parse them as a request.
    if target.declared.isHTTP, own.filters != nil,
      SelectedFilters(forRequestTo: target, isTLS: hasIdentity, in: own, on: worker).entries.contains(where: \.isGuard)
    {
      return [UnavailableFilter(.close, Admission.Refusal(status: 403, details: "filters_need_http"))]
    }
    var selected = SelectedFilters(at: target, in: own, isNetwork: true)
    return filters + start(&selected)
  }

  /// Network filters handle only streams. A UDP flow skips them, and is refused if one of them controls access.
  private func start(_ selected: inout SelectedFilters) -> [StreamFilter] {
    guard isFlow else { return selected.start(through: .admitted, on: worker) }
    guard selected.entries.contains(where: \.isGuard) else { return [] }
    return [UnavailableFilter(.close, Admission.Refusal(status: 403, details: UDPFlow.refusedByFilter))]
  }
}
