/// Detects Kubernetes and Gateway API fields that restrict access in ways that this mesh cannot enforce on plain hosts.
enum FieldGuards {
  static func admitsEverybody(_ ranges: [String]) -> Bool {
    ranges.isEmpty || ranges.contains("0.0.0.0/0") || ranges == ["::/0"]
  }

  /// The unenforced source-range restrictions of a Service.
  static func sourceRanges(in spec: DocumentTree, at path: FieldPath = .spec) -> [UnenforcedGuard] {
    let name = "loadBalancerSourceRanges"
    return admitsEverybody(spec[name].texts) ? [] : [UnenforcedGuard(name, at: path / name, use: .addresses)]
  }

  /// The unenforced access restrictions of a Gateway or ListenerSet.
  static func gatewayGuards(in spec: DocumentTree) -> [UnenforcedGuard] {
    let options = spec["listeners"].items.enumerated().flatMap { index, listener in
      listener["tls"]["options"].entries.filter { asksForClientCertificate($0.key, $0.value.text ?? "") }.map { key, _ in
        UnenforcedGuard(
          "the option \(key.prefix(100))", at: (.spec / "listeners")[index] / "tls" / "options" / key, use: .clientCertificates)
      }
    }
    return options
      + AnnotationGuards.guards(in: spec["infrastructure"]["annotations"], at: .spec / "infrastructure" / "annotations")
  }

  private static func asksForClientCertificate(_ option: String, _ value: String) -> Bool {
    let isAboutClients: Bool = !option.words.isDisjoint(with: ["mtls", "client", "verify"])
    let isSwitchedOff: Bool = ["false", "off"].contains(value.lowercased())
    return isAboutClients && !isSwitchedOff
  }

  /// Reports client certificate checks that never take effect.
  static func noteClientChecks(of spec: MeshObject.Spec, into report: inout Report) {
    switch spec {
    case .gateway(let gateway):
      for (index, server) in gateway.servers.enumerated() {
        guard let tls = server.tls else { continue }
        let asksForCertificate: Bool = [.mutual, .optionalMutual, .istioMutual].contains(tls.mode)
        let listsAllowedClients: Bool = !(tls.subjectAltNames + tls.certificateHashes + tls.publicKeyHashes).isEmpty
        guard listsAllowedClients, !asksForCertificate else { continue }
        report.dropped(
          (.spec / "servers")[index] / "tls", "mode \(tls.mode.rawValue) asks clients for no certificate, so none is checked",
          hint: "write mode: MUTUAL, or remove the list of clients", isRefused: true)
      }
    case .kubernetesGateway(let gateway):
      for (index, listener) in gateway.listeners.enumerated() {
        let terminatesTLS: Bool = listener.protocol == "TLS" && listener.tls?.isPassthrough == false
        let hasClientValidation: Bool = (gateway.frontend.ports[listener.port] ?? gateway.frontend.byDefault) != nil
        guard terminatesTLS, hasClientValidation else { continue }
        report.dropped(
          (.spec / "listeners")[index] / "protocol", "tls.frontend holds for HTTPS listeners only",
          hint: "write a Gateway of Istio with mode: MUTUAL", isRefused: true)
      }
    default: break
    }
  }

  /// Reports other controllers' annotations that restrict no access, or restrict it only in the operator's own network.
  static func noteAnnotations(in document: DocumentTree, _ spec: MeshObject.Spec, into report: inout Report) {
    let annotations = document["metadata"]["annotations"]
    switch spec {
    // Only the Service of an Istio gateway, and an Ingress of Istio's class, stand for a gateway's address.
    case .service(let service) where service.selector["istio"] != nil: break
    case .ingress(let ingress) where ingress.className == Ingress.istioClass:
      ControllerAnnotations.note(annotations, into: &report)
    default: return
    }
    for (key, value) in annotations.entries where AnnotationGuards.asksForPrivateAddress(key, value.text ?? "") {
      notePrivateAddress(at: .annotations / key, isRefused: true, into: &report)
    }
  }

  static func notePrivateAddress(at path: FieldPath, isRefused: Bool = false, into report: inout Report) {
    report.dropped(
      path,
      "there is no private load balancer, and gateways listen at the addresses of their nodes unless they have their own (gateway add --address)",
      hint: "write \(UnenforcedGuard.Replacement.addresses.rawValue)", isRefused: isRefused)
  }
}
