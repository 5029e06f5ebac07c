import Inspection
import MeshActors
import Primitives
import SnapshotModel
import Telemetry

/// The tracing and access log settings for one traffic direction of an Envoy.
struct EnvoyTelemetry {
  let settings: TelemetrySettings?
  let workload: LocalWorkload
  let translation: Translation

  /// Envoy reports each request to its node, for the dashboard.
  var accessLogs: [V3.AccessLog] {
    var report = V3.HttpGrpcAccessLogConfig()
    report.commonConfig.logName = "requests"
    report.commonConfig.grpcService.envoyGrpc.clusterName = Bootstrap.serverCluster
    let logs = [V3.AccessLog("envoy.access_loggers.http_grpc", report.packed)]
    let meshHasLogFile: Bool = translation.snapshot.settings.accessLog?.file?.isEmpty == false
    let logsToOutput: Bool = settings?.logs.map { !$0.isEmpty } ?? meshHasLogFile
    guard logsToOutput else { return logs }
    let output = V3.StdoutAccessLog { $0.logFormat.textFormatSource = V3.DataSource(inline: AccessLogFormat.istioText) }
    return logs + [V3.AccessLog("envoy.access_loggers.stdout", output.packed)]
  }

  var tracing: V3.Tracing? {
    guard let policy = settings?.tracing, let receiver = policy.receiver,
      let cluster = workload.calledServices[receiver.service],
      let provider = provider(receiver, cluster)
    else { return nil }
    var tracing = V3.Tracing()
    tracing.provider = .init("tracer", provider)
    tracing.randomSampling.value = policy.samplingPercentage
    tracing.maxPathTagLength = policy.urlBytesMax
    tracing.spawnUpstreamSpan = workload.isGateway
    tracing.customTags = policy.tags.map(Self.tag)
    return tracing
  }

  private func provider(_ receiver: TelemetryReceiver, _ cluster: ClusterIndex) -> V3.AnyMessage? {
    let facts = translation.snapshot.workloads[workload.workload]
    let name = translation.use(cluster, as: receiver.form == .otlpGRPC ? .http2 : .requests)
    var otlp = V3.OpenTelemetryConfig()
    otlp.serviceName = "\(facts.canonicalService).\(facts.namespace)"
    let headers = receiver.headers.map { V3.HeaderValueOption($0.name, format: $0.value.replacing("%", with: "%%")) }
    switch receiver.form {
    case .otlpGRPC:
      otlp.grpcService = V3.GrpcService(receiver.service, cluster: name, timeout: receiver.timeout)
      otlp.grpcService.initialMetadata = headers.map { $0.header }
      return otlp.packed
    case .otlpHTTP(let path):
      otlp.httpService.httpUri = V3.HttpUri(receiver.service, path: path, cluster: name, timeout: receiver.timeout)
      otlp.httpService.requestHeadersToAdd = headers
      return otlp.packed
    case .zipkin(let path):
      var zipkin = V3.ZipkinConfig()
      zipkin.collectorCluster = name
      zipkin.collectorHostname = receiver.service.host
      zipkin.collectorEndpoint = path
      zipkin.collectorEndpointVersion = .httpJson
      zipkin.traceId128bit = true
      zipkin.sharedSpanContext = false
      return zipkin.packed
    case .accessLog: return nil
    }
  }

  private static func tag(_ tag: TracingPolicy.Tag) -> V3.CustomTag {
    var message = V3.CustomTag()
    message.tag = tag.name
    switch tag.source {
    case .constant(let text): message.value = text.replacing("%", with: "%%")
    case .format(let format): message.value = format
    case .header(let name, let fallback):
      message.requestHeader.name = name
      message.requestHeader.defaultValue = fallback
    }
    return message
  }
}

extension EnvoyResources {
  /// Converts an access log entry. Nil if the request left the mesh, or the node proxied and already counted it.
  func reportedCall(_ entry: V3.HTTPAccessLogEntry) -> ReportedCall? {
    let common = entry.commonProperties
    if common.upstreamCluster.isEmpty, entry.response.responseCode == 404 {
      let call = ServiceCall(caller, to: .nowhere, protection: .unknown)
      return ReportedCall(.sent(call), status: 404, flags: .noRouteFound, duration: common.duration ?? .zero)
    }
    guard let side = side(common) else { return nil }
    return ReportedCall(
      side, status: UInt16(clamping: entry.response.responseCode ?? 0), flags: Self.flags(common.responseFlags),
      duration: common.duration ?? .zero)
  }

  /// Counts a logged request for the release of its service, if there is one. Envoy logs only a request's last attempt.
  func countForRelease(_ entry: V3.HTTPAccessLogEntry) {
    let common = entry.commonProperties
    guard let index = reference(common.upstreamCluster)?.index, let release = snapshot.clusters[index].release else { return }
    let id = common.upstreamRemoteAddress.envoyInternalAddress.endpointId
    guard let side = snapshot.clusters[index].endpoints.first(where: { $0.mesh?.endpointID == id })?.side else { return }
    let answer = AnswerClass(
      ofAttempt: UInt16(clamping: entry.response.responseCode ?? 0), flags: Self.flags(common.responseFlags))
    release.count(side, answer, duration: common.duration)
  }

  private func side(_ common: V3.AccessLogCommon) -> ReportedCall.Side? {
    let own = snapshot.workloads[workload.workload]
    if common.upstreamCluster.hasPrefix(EnvoyListeners.inboundPrefix) { return .received("\(own.namespace)/\(own.name)") }
    guard let index = reference(common.upstreamCluster)?.index, let service = snapshot.clusters[index].service else {
      return nil
    }
    let id = common.upstreamRemoteAddress.envoyInternalAddress.endpointId
    let target = snapshot.clusters[index].endpoints.first { $0.mesh?.endpointID == id }?.workload
    let called = snapshot.services[service]
    let party = CallParty(called.isExternal ? .outside : .service, namespace: called.namespace, name: called.name)
    return .sent(
      ServiceCall(
        caller, to: party,
        version: target.map { snapshot.workloads[$0].version } ?? "", protection: id.isEmpty ? .unknown : .mutualTLS))
  }

  private var caller: CallParty {
    let own = snapshot.workloads[workload.workload]
    let name = workload.services.compactMap(\.self).first.map { snapshot.services[$0].name } ?? own.canonicalService
    return CallParty(workload.isGateway ? .gateway : .service, namespace: own.namespace, name: name)
  }

  private static func flags(_ flags: V3.ResponseFlags) -> ResponseFlags {
    let known: [(Bool, ResponseFlags)] = [
      (flags.noHealthyUpstream, .noHealthyUpstream), (flags.upstreamRequestTimeout, .upstreamRequestTimeout),
      (flags.upstreamConnectionFailure, .upstreamConnectionFailure), (flags.upstreamOverflow, .upstreamOverflow),
      (flags.upstreamConnectionTermination, .upstreamConnectionTermination), (flags.faultInjected, .faultInjected),
    ]
    return known.reduce(into: []) { if $1.0 { $0.formUnion($1.1) } }
  }
}
