import AdminProtocol

extension Command {
  /// `services absent` and `services forget NAME`.
  static func absentServices(_ arguments: Arguments) throws -> ExitStatus {
    let operands = arguments.operands
    if operands == ["absent"] {
      let namespace = arguments.namespaceFilter
      let absent = try AdminClient(arguments).call(AdminAPI.absentServices).filter {
        namespace == nil || $0.namespace == namespace
      }
      try show(absent, as: arguments.format) { absent in
        if absent.isEmpty { return ["no name is without workloads"] }
        var table = Table("SERVICE", "NAMESPACE", "ADDRESS")
        for service in absent { table.row(service.name, service.namespace, service.address) }
        return table.lines
      }
      return .done
    }
    guard operands.count == 2, operands[0] == "forget" else {
      throw UsageError(
        "expected services, services absent or services forget SERVICE; specify a node with --node, a namespace with -n")
    }
    let (namespace, name) = try arguments.qualified(operands[1])
    let request = ForgetServiceRequest(name: name, namespace: namespace)
    return try report(AdminClient(arguments).call(AdminAPI.forgetService, request, timeout: .seconds(30)), arguments)
  }
}

extension AdminClient {
  /// Forgets the name of a service whose last workload was just detached. Returns a warning if the name remains.
  func forgetDetached(_ name: String, in namespace: String) async -> String? {
    // The node takes a moment to drop the registration.
    for _ in 0..<30 {
      guard let all = try? call(AdminAPI.workloads) else { break }
      if all.contains(where: { $0.namespace == namespace && $0.service == name && !["leaving", "crashed"].contains($0.health) })
      {
        return nil
      }
      do {
        _ = try call(AdminAPI.forgetService, ForgetServiceRequest(name: name, namespace: namespace), timeout: .seconds(5))
        return nil
      } catch {
        let code = (error as? AdminFailure)?.code
        if code == .notFound || code == .invalid { return nil }
        guard code == .conflict else { break }
        try? await Task.sleep(for: .milliseconds(100))
      }
    }
    return
      "\(name) may still be a name of the mesh, which hides the site's own: mesh-node services forget \(name) -n \(namespace)"
  }
}
