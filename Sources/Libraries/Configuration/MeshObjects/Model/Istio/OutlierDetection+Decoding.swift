import Primitives

extension DestinationRule.OutlierDetection: FieldDecodable {
  init(_ fields: inout Fields) {
    consecutive5xxErrors = fields.int("consecutive5xxErrors", in: 0...Int(UInt32.max))
    consecutiveGatewayErrors = fields.int("consecutiveGatewayErrors", in: 0...Int(UInt32.max))
    splitExternalLocalOriginErrors = fields.bool("splitExternalLocalOriginErrors") ?? false
    consecutiveLocalOriginFailures = fields.int("consecutiveLocalOriginFailures", in: 0...Int(UInt32.max))
    interval = fields.duration("interval")
    baseEjectionTime = fields.duration("baseEjectionTime")
    maxEjectionPercent = fields.int("maxEjectionPercent", in: 0...100)
    minHealthPercent = fields.int("minHealthPercent", in: 0...100)
    failurePercentageThreshold = fields.int("failurePercentageThreshold", in: 0...100)
    if fields.count32("consecutiveErrors") != nil {
      fields.report.deprecated(
        fields.path / "consecutiveErrors", use: "consecutive5xxErrors or consecutiveGatewayErrors; this one is not looked at")
    }
    errorCodes = fields.ints("outlierDetectionHttpErrorCodes", in: 100...599).map { UInt16($0) }.sorted()
    if (consecutiveLocalOriginFailures ?? 0) > 0 && !splitExternalLocalOriginErrors {
      fields.error(
        "consecutiveLocalOriginFailures", "needs splitExternalLocalOriginErrors",
        hint: "set splitExternalLocalOriginErrors: true")
    }
  }
}
