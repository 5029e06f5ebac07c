import Glibc

/// Seeds of a simulation that takes many seconds for each: all in `make ci`, which sets `MESH_ALL_SEEDS`, and else the first.
public func costlySeeds(_ seeds: UInt64...) -> [UInt64] { getenv("MESH_ALL_SEEDS") == nil ? Array(seeds.prefix(1)) : seeds }
