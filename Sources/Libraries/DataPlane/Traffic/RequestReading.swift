import HTTPCodec
import SnapshotModel

extension PathNormalization {
  public init(_ mode: PathNormalizationMode) {
    switch mode {
    case .none: self = .none
    case .byDefault, .base: self = .base
    case .mergeSlashes: self = .mergeSlashes
    case .decodeAndMergeSlashes: self = .decodeAndMergeSlashes
    }
  }
}

extension RequestParser.Options {
  /// How the mesh reads requests, for the proxy and for `explain`. Only gateways have a rule about underscores.
  public init(paths: PathNormalizationMode, underscores rule: HeadersWithUnderscores) {
    self.init()
    normalization = PathNormalization(paths)
    switch rule {
    case .allow: underscores = .allow
    case .reject: underscores = .reject
    case .drop: underscores = .drop
    }
  }
}
