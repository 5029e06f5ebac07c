import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// The ends of a call as far as they are known, by indices into the state that the call began with.
struct CallEnds {
  /// The client connection; nil if the proxy itself makes the call on a workload's behalf.
  var downstream: DownstreamConnectionInfo?
  var source: WorkloadIndex?
  var target: InboundTarget?
  var service: Int?
  /// The host that the client requested.
  var host: [UInt8] = []
}

/// Counts the calls that the mesh itself refuses, by caller and service.
struct RefusalRecorder {
  let worker: Worker

  func count(_ reason: RefusedCall.Reason, _ detail: String, _ ends: CallEnds, in state: ServingState) {
    let (caller, service) = parties(ends, state)
    worker.policyCounts.count(
      RefusedCall(from: caller, to: service, reason), detail: Self.cut(detail.utf8), at: worker.loop.now)
  }

  /// For a connection that has sent no valid request.
  func count(_ reason: RefusedCall.Reason, _ detail: String, from caller: DownstreamConnectionInfo, in state: ServingState) {
    var ends = CallEnds(downstream: caller, host: caller.destination?.host ?? [])
    ends.target = caller.ownTarget(in: state) ?? caller.peer?.target(in: state)
    if ends.target == nil, !caller.port.isMeshInbound, state.snapshot.localWorkloads.indices.contains(caller.port.localWorkload)
    {
      ends.source = state.snapshot.localWorkloads[caller.port.localWorkload].workload
    }
    count(reason, detail, ends, in: state)
  }

  private func parties(_ ends: CallEnds, _ state: ServingState) -> (caller: RefusedCall.Party, service: RefusedCall.Party) {
    let snapshot = state.snapshot
    let caller =
      ends.source.map(snapshot.party(ofWorkload:)) ?? ends.downstream.map { state.foreign?.party(of: $0) ?? Self.party($0) }
      ?? .unknown
    if let target = ends.target {
      let targetSnapshot = target.isNew ? worker.state.snapshot : snapshot
      return (caller, targetSnapshot.party(ofLocal: target.localWorkload, service: target.service))
    }
    if let service = ends.service { return (caller, snapshot.party(ofService: service)) }
    // A gateway's clients, and the hosts that they request, are unbounded, so they are not counted individually. Here `caller`
    // is the gateway, which is counted as the service that an unknown client has called.
    if ends.downstream?.port.isGateway == true { return (.unknown, caller) }
    return (caller, ends.host.isEmpty ? .unknown : RefusedCall.Party(name: Self.cut(ends.host)))
  }

  private static func party(_ caller: DownstreamConnectionInfo) -> RefusedCall.Party {
    guard let identity = caller.peer?.identity else {
      return caller.address.ip.map { RefusedCall.Party(name: $0.unmapped.description) } ?? .unknown
    }
    guard let workload = identity.workload else { return RefusedCall.Party(name: cut(identity.description.utf8)) }
    return RefusedCall.Party(namespace: workload.namespace, name: workload.serviceAccount)
  }

  private static func cut(_ text: some Collection<UInt8>) -> String {
    String(decoding: text.prefix(TelemetryLimits.refusalTextBytesMax), as: UTF8.self)
  }
}

extension MeshSnapshot {
  /// Identifies a local workload, by the service through which it was called if there is one.
  public func party(ofLocal local: Int, service: Int?) -> RefusedCall.Party {
    if let service { return party(ofService: service) }
    return localWorkloads.indices.contains(local) ? party(ofWorkload: localWorkloads[local].workload) : .unknown
  }

  public func party(ofService index: Int) -> RefusedCall.Party {
    guard services.indices.contains(index) else { return .unknown }
    return RefusedCall.Party(namespace: services[index].namespace, name: services[index].name)
  }

  fileprivate func party(ofWorkload index: WorkloadIndex) -> RefusedCall.Party {
    guard workloads.indices.contains(index) else { return .unknown }
    let facts = workloads[index]
    let service = facts.canonicalService.isEmpty ? facts.name : facts.canonicalService
    // All `exec` commands share one service name, so use the account: `allow` needs it after they have ended.
    let name = service == WorkloadFacts.commandService ? facts.serviceAccount : service
    return RefusedCall.Party(namespace: facts.namespace, name: name)
  }
}

extension RefusedCall.Reason {
  /// Nil for a login's redirect or challenge, a filter's successful response, and for what counts as the service's failure, such as an overflow.
  init?(ofAdmission answer: LocalReply) {
    let failures = ["filter_failed", "filter_not_loaded", "filter_made_", "filters_need_", "ext_proc_error", "ext_authz_error"]
    if answer.flags.contains(.rateLimited) {
      self = .rateLimited
    } else if answer.flags.contains(.rateLimitServiceError) || failures.contains(where: answer.details.hasPrefix) {
      self = .filterFailed
    } else if answer.status < 400 || answer.details.hasPrefix(LoginReplies.challengeDetails) {
      return nil
    } else if answer.isDenial {
      self =
        if answer.details.hasPrefix("jwt_") {
          .invalidToken
        } else if answer.details.hasPrefix("mutual_") {
          .mutualTLSRequired
        } else {
          .denied
        }
    } else if answer.flags.isEmpty {
      self = .filterDenied
    } else {
      return nil
    }
  }
}
