import Admin

extension Command {
  /// `services absent` and `services forget NAME`.
  static func absentServices(_ arguments: Arguments) throws -> ExitStatus {
    let namespace = arguments.value("namespace")
    let operands = arguments.operands
    if operands == ["absent"] {
      let absent = try AdminClient(arguments).call(AdminAPI.absentServices).filter { namespace ?? $0.namespace == $0.namespace }
      try show(absent, as: arguments.format) { absent in
        if absent.isEmpty { return ["no name is without workloads"] }
        var table = Table("SERVICE", "NAMESPACE", "ADDRESS")
        for service in absent { table.row(service.name, service.namespace, service.address) }
        return table.lines
      }
      return .done
    }
    guard operands.count == 2, operands[0] == "forget" else {
      throw UsageError("say one of: services, services absent, services forget NAME")
    }
    let request = ForgetServiceRequest(name: operands[1], namespace: namespace ?? "default")
    let reply = try AdminClient(arguments).call(AdminAPI.forgetService, request, timeout: .seconds(30))
    try show(reply, as: arguments.format) { [$0["message"] ?? "forgotten"] }
    return .done
  }
}
