import Primitives

/// The stream info part of `LuaPrelude`: metadata, filter state, TLS and metrics. `ScriptStreamInfo` is the host's side.
///
/// Scripts send metadata to the host as JSON. The host sends values as a type letter, a count, a colon and the content, such as
/// `m1:s3:keyb1:` for `{ key = true }`. The letters are `z` for nil, `b` Boolean, `n` number, `s` string, `j`
/// JSON, `l` list and `m` map.
enum LuaStreamInfoAPI {
  static let source = #"""
    local function unescape(digits) return string.char(tonumber(digits, 16)) end

    -- Reads what `json` has written, from an index on. Returns the value, and the index behind it.
    local function parse(text, at)
      local first = string.sub(text, at, at)
      if first == '"' then
        local close = string.find(text, '"', at + 1, true)
        return (string.gsub(string.sub(text, at + 1, close - 1), "\\u00(%x%x)", unescape)), close + 1
      elseif first == "[" or first == "{" then
        local items, key = {}, 0
        if string.sub(text, at + 1, at + 1) == "}" then return items, at + 2 end
        repeat
          if first == "[" then key = key + 1 else key, at = parse(text, at + 1) end
          items[key], at = parse(text, at + 1)
        until string.sub(text, at, at) ~= ","
        return items, at + 1
      end
      if first == "n" then return nil, at + 4 end
      if first == "t" then return true, at + 4 end
      if first == "f" then return false, at + 5 end
      local number, behind = string.match(text, "^([%d.e+-]+)()", at)
      return tonumber(number), behind
    end

    -- Returns the value that begins at an index of `JSONValue.luaEncoded`, and the index behind it.
    local function decode(text, start)
      local kind, count, at = string.match(text, "^(%l)(%d+):()", start)
      count = tonumber(count)
      if kind == "z" then return nil, at end
      if kind == "b" then return count == 1, at end
      if kind == "s" then return string.sub(text, at, at + count - 1), at + count end
      if kind == "j" then return (parse(text, at)), at + count end
      if kind == "n" then return tonumber(string.sub(text, at, at + count - 1)), at + count end
      local items = {}
      for index = 1, count do
        local key = index
        if kind == "m" then key, at = decode(text, at) end
        items[key], at = decode(text, at)
      end
      return items, at
    end

    local function escape(byte) return string.format("\\u%04x", string.byte(byte)) end
    local function quote(text) return '"' .. string.gsub(text, '[%c"\\]', escape) .. '"' end

    -- As Envoy makes a protobuf value: a table with a length is a list.
    local function json(value, depth, room)
      room.values = room.values - 1
      local kind = type(value)
      if room.values < 0 or kind == "table" and depth > \#(FilterLimits.metadata.depth) then
        error("the metadata is too large", 0)
      end
      if kind == "string" then return quote(value) end
      if kind == "boolean" then return tostring(value) end
      if kind == "nil" or kind == "number" and value * 0 ~= 0 then return "null" end
      if kind == "number" then return tonumber(tostring(value)) == value and tostring(value) or string.format("%.17g", value) end
      if kind ~= "table" then error("unexpected type '" .. kind .. "' in dynamicMetadata", 0) end
      local items = {}
      for index = 1, #value do items[index] = json(value[index], depth + 1, room) end
      if #items > 0 then return "[" .. table.concat(items, ",") .. "]" end
      for key, member in next, value do
        if type(key) ~= "string" then error("the keys of a table in dynamicMetadata have to be strings", 0) end
        items[#items + 1] = quote(key) .. ":" .. json(member, depth + 1, room)
      end
      return "{" .. table.concat(items, ",") .. "}"
    end

    -- Its kind is the host's operation that returns one value for a name, and all of them without.
    local Metadata = class()
    function Metadata:get(name)
      local text = on(self, self.kind, name)
      return text and (decode(text, 1))
    end
    function Metadata:__pairs() return next, decode(on(self, self.kind) or "m0:", 1), nil end

    local DynamicMetadata = class()
    DynamicMetadata.__pairs = Metadata.__pairs
    function DynamicMetadata:get(namespace)
      local values = Metadata.get(self, namespace)
      local payload = namespace == "envoy.filters.http.jwt_authn" and values and values.payload
      -- Before 1.22, Istio kept the claims under the issuer.
      if type(payload) == "table" and payload.iss then setmetatable(values, { __index = { [payload.iss] = payload } }) end
      return values
    end
    function DynamicMetadata:set(namespace, key, value)
      local is_text = type(value) == "string"
      local text = is_text and value or json(value, 1, { values = \#(FilterLimits.metadata.values) })
      if not on(self, "set metadata", namespace, key, is_text and 1 or 0, text) then
        error("the metadata is too large", 2)
      end
    end

    local Place = class()
    function Place:metadata() return new(Metadata, self.kind) end

    local FilterState = class()
    function FilterState:get(key, field) return (on(self, "state", key, field or "")) end
    function FilterState:set(key, factory, value)
      if factory ~= "envoy.string" and factory ~= "envoy.bool" then error("no object factory " .. factory, 2) end
      if not on(self, "set state", key, value) then error("the filter state is too large", 2) end
    end

    local function words(text) return string.gmatch(text, "%S+") end

    local ParsedName = class()
    function ParsedName:commonName() return on(self, "tls", "commonName") or "" end
    function ParsedName:organizationName() return { on(self, "tls", "organizationName") } end

    local TLS = class()
    for name in words([[tlsVersion sessionId ciphersuiteId ciphersuiteString subjectLocalCertificate subjectPeerCertificate
      issuerPeerCertificate serialNumberPeerCertificate sha256PeerCertificateDigest serialNumberPeerCertificateIssuer
      sha256PeerCertificateIssuerDigest urlEncodedPemEncodedPeerCertificate urlEncodedPemEncodedPeerCertificateChain]]) do
      TLS[name] = function(self) return on(self, "tls", name) or "" end
    end
    for name in words([[uriSanPeerCertificate uriSanLocalCertificate dnsSansPeerCertificate dnsSansLocalCertificate
      oidsPeerCertificate oidsLocalCertificate]]) do
      TLS[name] = function(self) return { on(self, "tls", name) } end
    end
    for name in words("validFromPeerCertificate expirationPeerCertificate") do
      TLS[name] = function(self) return tonumber(on(self, "tls", name) or 0) end
    end
    function TLS:peerCertificateValidated() return on(self, "tls", "validated") ~= nil end
    TLS.peerCertificatePresented = TLS.peerCertificateValidated
    function TLS:parsedSubjectPeerCertificate() return on(self, "tls", "subjectPeerCertificate") and new(ParsedName) end

    local Connection = class()
    function Connection:ssl() return on(self, "tls", "present") and new(TLS) end

    -- No network filter here sets metadata, and no filter sets typed metadata.
    local ConnectionStreamInfo = class()
    function ConnectionStreamInfo:dynamicMetadata() return new(Metadata, "connection metadata") end
    function ConnectionStreamInfo:dynamicTypedMetadata() return nil end

    local StreamInfo = class()
    for name in words([[protocol routeName virtualClusterName requestedServerName downstreamLocalAddress downstreamRemoteAddress
      downstreamDirectLocalAddress downstreamDirectRemoteAddress]]) do
      StreamInfo[name] = function(self) return on(self, "info", name) or "" end
    end
    StreamInfo.downstreamSslConnection = Connection.ssl
    StreamInfo.dynamicTypedMetadata = ConnectionStreamInfo.dynamicTypedMetadata
    function StreamInfo:dynamicMetadata() return new(DynamicMetadata, "metadata") end
    function StreamInfo:filterState() return new(FilterState) end
    function StreamInfo:drainConnectionUponCompletion() on(self, "drain") end

    -- The host numbers the kinds of metrics as proxy-wasm does.
    local Counter, Gauge, Histogram, Stats = class(), class(), class(), class()
    for kind, methods in ipairs({ Counter, Gauge, Histogram }) do
      Stats[select(kind, "counter", "gauge", "histogram")] = function(_, name)
        local id = host("metric", kind - 1, name) or error("the metric has another kind, or there are too many metrics", 2)
        return setmetatable({ id = id }, methods)
      end
    end
    local function change(operation, sign)
      return function(self, amount)
        if not (amount + 0 >= 0) then error("the amount must be non-negative", 2) end
        host(operation, self.id, string.format("%.0f", sign * math.floor(amount)))
      end
    end
    Counter.add, Gauge.add, Gauge.sub = change("increment", 1), change("increment", 1), change("increment", -1)
    Gauge.set, Histogram.recordValue = change("record", 1), change("record", 1)
    function Counter:inc() self:add(1) end
    function Counter:value() return tonumber((host("metric value", self.id))) end
    Gauge.inc, Gauge.value = Counter.inc, Counter.value
    function Gauge:dec() self:sub(1) end
    """#
}
