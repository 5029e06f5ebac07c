/// What can be fuzzed. Each takes any bytes, and traps where a promise of the code under it is broken.
public enum FuzzTarget: String, CaseIterable, Sendable {
  case configuration
  case objects
  case yaml
  case duration
  case logFormat = "log-format"
  case labelQuery = "label-query"
  case joinToken = "join-token"
  case backup
  case release
  case redaction
  case protobufBody = "protobuf-body"
  case jsonPatch = "json-patch"
  case mergePatch = "merge-patch"
  case fieldSet = "field-set"
  case jsonPath = "json-path"
  case customSchema = "custom-schema"
  case http1Request = "http1-request"
  case http1Response = "http1-response"
  case chunked
  case http2Server = "http2-server"
  case http2Client = "http2-client"
  case http2Fields = "http2-fields"
  #if NGHTTP2
    case http2Differential = "http2-differential"
    case hpackDifferential = "hpack-differential"
  #endif
  case clientHello = "client-hello"
  case proxyProtocol = "proxy-protocol"
  case path
  case acceptEncoding = "accept-encoding"
  case datagramCapsules = "datagram-capsules"
  case errorPage = "error-page"
  case linkFrames = "link-frames"
  case callMessages = "call-messages"
  case gossip
  case pairGossip = "pair-gossip"
  case registry
  case addressStances = "address-stances"
  case neighbourPacket = "neighbour-packet"
  case interfaceList = "interface-list"
  case progress
  case raft
  case catchUp = "catch-up"
  case rollCall = "roll-call"
  case controlCommands = "control-commands"
  case controlState = "control-state"
  case linkHandshake = "link-handshake"
  case remoteValues = "remote-values"
  case borrowedSecrets = "borrowed-secrets"
  case rightsText = "rights-text"
  case trial
  case siteNews = "site-news"
  case siteRecords = "site-records"
  case xdsRequests = "xds-requests"
  case xdsAccessLogs = "xds-access-logs"
  case workloadAPI = "workload-api"
  case registration
  case processorResponse = "processor-response"
  case pluginArguments = "plugin-arguments"
  case luaScript = "lua-script"
  case moduleArchive = "module-archive"
  case imageName = "image-name"
  case spiffeBundle = "spiffe-bundle"
  case acmeAnswer = "acme-answer"
  case acmeRecord = "acme-record"
  case dnsReply = "dns-reply"
  case clientAnswer = "client-answer"
  case url
  case json
  case token
  case keySet = "key-set"
  case loginRequest = "login-request"
  case loginDocuments = "login-documents"
  case checkResponse = "check-response"
  case rateLimitResponse = "rate-limit-response"
  case nameQuestion = "name-question"
  case applicationMetrics = "application-metrics"
  case expression
  case strictResets = "strict-resets"
  case hostFiles = "host-files"
  case traceContext = "trace-context"
  case exportAnswer = "export-answer"

  public func run(_ bytes: [UInt8]) {
    switch self {
    case .configuration: fuzzConfiguration(bytes)
    case .objects: fuzzObjects(bytes)
    case .yaml: fuzzYAML(bytes)
    case .duration: fuzzDuration(bytes)
    case .logFormat: fuzzLogFormat(bytes)
    case .labelQuery: fuzzLabelQuery(bytes)
    case .joinToken: fuzzJoinToken(bytes)
    case .release: fuzzRelease(bytes)
    case .backup: fuzzBackup(bytes)
    case .redaction: fuzzRedaction(bytes)
    case .protobufBody: fuzzProtobufBody(bytes)
    case .jsonPatch: fuzzJSONPatch(bytes)
    case .mergePatch: fuzzMergePatch(bytes)
    case .fieldSet: fuzzFieldSet(bytes)
    case .jsonPath: fuzzJSONPath(bytes)
    case .customSchema: fuzzCustomSchema(bytes)
    case .http1Request: fuzzRequest(bytes)
    case .http1Response: fuzzResponse(bytes)
    case .chunked: fuzzChunked(bytes)
    case .http2Server: fuzzServer(bytes)
    case .http2Client: fuzzClient(bytes)
    case .http2Fields: fuzzFields(bytes)
    #if NGHTTP2
      case .http2Differential: fuzzSessionBesideNGHTTP2(bytes)
      case .hpackDifferential: fuzzHPACKBesideNGHTTP2(bytes)
    #endif
    case .clientHello: fuzzClientHello(bytes)
    case .proxyProtocol: fuzzProxyProtocol(bytes)
    case .path: fuzzPath(bytes)
    case .linkFrames: fuzzLinkFrames(bytes)
    case .callMessages: fuzzCallMessages(bytes)
    case .gossip: fuzzGossip(bytes)
    case .pairGossip: fuzzPairGossip(bytes)
    case .registry: fuzzRegistry(bytes)
    case .addressStances: fuzzVIPClaims(bytes)
    case .neighbourPacket: fuzzNeighbourPacket(bytes)
    case .interfaceList: fuzzInterfaceList(bytes)
    case .siteNews: fuzzSiteAdvertisement(bytes)
    case .siteRecords: fuzzSiteRecords(bytes)
    case .progress: fuzzProgress(bytes)
    case .raft: fuzzRaft(bytes)
    case .catchUp: fuzzCatchUp(bytes)
    case .rollCall: fuzzHealthPoll(bytes)
    case .controlCommands: fuzzControlCommands(bytes)
    case .controlState: fuzzControlState(bytes)
    case .linkHandshake: fuzzLinkHandshake(bytes)
    case .remoteValues: fuzzRemoteValues(bytes)
    case .borrowedSecrets: fuzzBorrowedSecrets(bytes)
    case .rightsText: fuzzRightsText(bytes)
    case .trial: fuzzTrial(bytes)
    case .xdsRequests: fuzzXDSRequests(bytes)
    case .xdsAccessLogs: fuzzXDSAccessLogs(bytes)
    case .workloadAPI: fuzzWorkloadAPI(bytes)
    case .registration: fuzzRegistration(bytes)
    case .processorResponse: fuzzProcessorResponse(bytes)
    case .pluginArguments: fuzzPluginArguments(bytes)
    case .luaScript: fuzzLuaScript(bytes)
    case .moduleArchive: fuzzModuleArchive(bytes)
    case .imageName: fuzzImageName(bytes)
    case .spiffeBundle: fuzzSPIFFEBundle(bytes)
    case .acmeAnswer: fuzzACMEAnswer(bytes)
    case .acmeRecord: fuzzACMERecord(bytes)
    case .dnsReply: fuzzDNSReply(bytes)
    case .clientAnswer: fuzzClientAnswer(bytes)
    case .url: fuzzURL(bytes)
    case .json: fuzzJSON(bytes)
    case .token: fuzzToken(bytes)
    case .keySet: fuzzKeySet(bytes)
    case .loginRequest: fuzzLoginRequest(bytes)
    case .loginDocuments: fuzzLoginDocuments(bytes)
    case .checkResponse: fuzzCheckResponse(bytes)
    case .rateLimitResponse: fuzzRateLimitResponse(bytes)
    case .nameQuestion: fuzzNameQuestion(bytes)
    case .applicationMetrics: fuzzApplicationMetrics(bytes)
    case .acceptEncoding: fuzzAcceptEncoding(bytes)
    case .datagramCapsules: fuzzDatagramCapsules(bytes)
    case .errorPage: fuzzErrorPage(bytes)
    case .expression: fuzzExpression(bytes)
    case .strictResets: fuzzStrictResets(bytes)
    case .hostFiles: fuzzHostFiles(bytes)
    case .traceContext: fuzzTraceContext(bytes)
    case .exportAnswer: fuzzExportAnswer(bytes)
    }
  }
}

/// A promise of the code under test.
func promise(_ holds: Bool, _ what: @autoclosure () -> String, file: StaticString = #file, line: UInt = #line) {
  if !holds { fatalError("broken promise: \(what())", file: file, line: line) }
}
