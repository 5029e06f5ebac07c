import SnapshotModel

extension VirtualService.HTTPRoute {
  /// What `Route.restriction` will be for this rule.
  var restriction: RouteRestriction? {
    if let directResponse { return RouteRestriction(answering: directResponse.status) }
    guard let abort = fault?.abort, abort.percentage == 100 else { return nil }
    return abort.answer.flatMap(RouteRestriction.init(aborting:))
  }
}

extension VirtualService.Fault.Abort {
  package var answer: FaultPolicy.Abort? {
    if let httpStatus { return .http(UInt16(clamping: httpStatus)) }
    return grpcStatus.flatMap(GRPCStatusNames.code).map { .grpc($0) }
  }
}
