-- Calls every method of Envoy's Lua API. test_filters_scripts.py compares the results in Envoy and in a gateway.
-- `x-case` names the case; its results are the response's `x-result`.
local unpack, requests, responses = table.unpack, {}, {}

local function show(value)
  if type(value) ~= "table" then return (tostring(value):gsub("[^%g ]", function(byte) return "\\" .. byte:byte() end)) end
  local items = {}
  for key, member in pairs(value) do items[#items + 1] = key .. "=" .. show(member) end
  table.sort(items)
  return "{" .. table.concat(items, " ") .. "}"
end

-- The words of errors differ.
local function fails(body, ...) return not pcall(body, ...) end

local function each(object, names)
  local results = {}
  for name in names:gmatch("%S+") do results[name] = object[name](object) end
  return results
end

local function entries(object)
  local found = {}
  for key, value in pairs(object) do found[key] = value end
  return found
end

local function call(h, path, options, ...)
  local head = { [":method"] = "POST", [":path"] = path, [":authority"] = "near", ["x-twice"] = { "a", "b" } }
  return h:httpCall(h:headers():get("x-cluster"), head, "asked", options, ...)
end

function requests.headers(h)
  local headers = h:headers()
  for _, name in ipairs({ "x-one", "X-Two", "x-two", "user-agent", "user-agent" }) do headers:add(name, #name) end
  headers:replace("x-one", "new")
  headers:remove("accept-encoding")
  h:requestHeaders():add("x-same", "map")
  return headers:get("x-two"), headers:getAtIndex("x-two", 1), headers:getNumValues("x-two"), headers:getNumValues("user-agent"),
    headers:getAtIndex("x-two", -1) == nil, headers:get("none") == nil, headers:get("host"), headers:get(":scheme"),
    entries(headers)[":path"], headers:get("x-same"), fails(headers.add, headers, "x-nil")
end

function requests.path(h) h:headers():replace(":path", "/near/moved?a=b") h:clearRouteCache() end

function requests.body(h)
  local body = h:body(true)
  return body:length(), fails(body.getBytes, body, 0, 99), body:setBytes(body:getBytes(0, body:length()) .. "!"), h:trailers() == nil
end

function requests.chunks(h)
  local bytes = 0
  for chunk in h:bodyChunks() do bytes = bytes + chunk:length() end
  return bytes, bytes > 0 and fails(h.body, h), bytes > 0 and fails(function() h:headers():add("x-late", "1") end)
end

function requests.respond(h) h:respond({ [":status"] = "418", ["x-twice"] = { "a", "b" } }, "tea") end
function requests.respond_empty(h) h:respond({ [":status"] = 302, location = "/elsewhere" }) end
function requests.respond_grpc(h) h:respond({ [":status"] = "200", ["grpc-status"] = "9", ["grpc-message"] = "not now" }) end
function requests.respond_wrongly(h) return fails(h.respond, h, { [":status"] = "99" }), fails(h.respond, h, {}) end
function requests.mistake() error("as asked") end

function requests.call(h)
  local headers, body = call(h, "/", 20000)
  return headers[":status"], body, headers["x-seen"]:match('"x%-twice": "(.-)"'), call(h, "/", 20000, true) == nil,
    select(2, call(h, "/", { timeout_ms = 20000, send_xff = false, trace_sampled = false, return_duplicate_headers = true }))
end

function requests.late_call(h) return call(h, "/never", 50) end

function requests.info(h)
  local info = h:streamInfo()
  local found = each(info, "protocol routeName virtualClusterName requestedServerName")
  for name, address in pairs(each(info, "downstreamLocalAddress downstreamDirectLocalAddress downstreamDirectRemoteAddress")) do
    found[name] = address:match("^(.*):%d+$")
  end
  return found, info:dynamicTypedMetadata("a") == nil, h:connectionStreamInfo():dynamicTypedMetadata("a") == nil,
    entries(h:connectionStreamInfo():dynamicMetadata()), entries(h:metadata()), h:route():metadata():get("a") == nil,
    entries(h:virtualHost():metadata()), h:filterContext():get("a") == nil
end

function requests.tls(h)
  local tls = h:streamInfo():downstreamSslConnection()
  if not tls then return h:connection():ssl() == nil end
  local name = tls:parsedSubjectPeerCertificate()
  return name and each(name, "commonName organizationName"), type(tls:sessionId()), each(tls, [[
    tlsVersion ciphersuiteId ciphersuiteString peerCertificatePresented peerCertificateValidated subjectLocalCertificate
    subjectPeerCertificate issuerPeerCertificate serialNumberPeerCertificate sha256PeerCertificateDigest
    serialNumberPeerCertificateIssuer sha256PeerCertificateIssuerDigest urlEncodedPemEncodedPeerCertificate
    urlEncodedPemEncodedPeerCertificateChain uriSanPeerCertificate uriSanLocalCertificate dnsSansPeerCertificate
    dnsSansLocalCertificate oidsPeerCertificate oidsLocalCertificate validFromPeerCertificate expirationPeerCertificate]])
end

function requests.metadata(h)
  local metadata = h:streamInfo():dynamicMetadata()
  metadata:set("shop", "cart", { items = { 1, 0.1, 2 ^ 53, "a\n\"\\" }, paid = false, none = {} })
  metadata:set("shop", "binary", "\1\255")
  metadata:set("shop", "nothing", nil)
  metadata:get("shop").binary = "a copy"
  return metadata:get("shop"), metadata:get("none") == nil, entries(metadata).shop.cart.paid,
    fails(metadata.set, metadata, "shop", "code", print)
end

function requests.state(h)
  local state = h:streamInfo():filterState()
  state:set("plan", "envoy.string", "gold")
  return state:get("plan"), state:get("none") == nil, state:get("plan", "field") == nil, fails(state.set, state, "a", "none", "b")
end

function requests.stats(h)
  local counter, gauge = h:stats():counter("calls"), h:stats():gauge("level")
  local before = counter:value()
  counter:inc() counter:add(2) gauge:set(5) gauge:sub(2) gauge:add(4) gauge:inc() gauge:dec()
  h:stats():histogram("sizes", "bytes"):recordValue(7)
  return counter:value() - before, gauge:value(), fails(counter.add, counter, -1)
end

function requests.helpers(h)
  h:headers():logDebug("every object logs")
  return h:base64Escape("a\0b"), h:base64Decode("YQBi"), h:base64Decode("YQ"), h:base64Decode("!") == nil,
    #h:timestampString(EnvoyTimestampResolution.MICROSECOND), math.abs(h:timestamp() / 1000 - os.time()) < 60,
    fails(h.timestampString, h, "x"), table.pack(1, nil).n, rawlen({ 1 }), #require("table.new")(4, 0),
    collectgarbage("count") > 0, os.getenv("POD_NAMESPACE"), fails(h.setUpstreamOverrideHost, h, "name.test")
end

function requests.override(h) h:setUpstreamOverrideHost(h:headers():get("x-endpoint"), h:headers():get("x-strict") ~= nil) end
function requests.drain(h) h:streamInfo():drainConnectionUponCompletion() end

function responses.reason(h) h:headers():replace(":status", 202) h:headers():setHttp1ReasonPhrase("Taken") end
function responses.page(h) return h:headers():get(":status"), h:body(true):setBytes("page") end

local function note(h, ...)
  local results = table.pack(...)
  for index = 1, results.n do results[index] = show(results[index]) end
  h:streamInfo():dynamicMetadata():set("test", "result", table.concat({ unpack(results, 1, results.n) }, " | "))
end

function envoy_on_request(h)
  local case = requests[h:headers():get("x-case")]
  if case then note(h, case(h)) end
end

function envoy_on_response(h)
  local case = responses[h:requestHeaders():get("x-case")]
  if case then note(h, case(h)) end
  h:headers():replace("x-result", (h:streamInfo():dynamicMetadata():get("test") or {}).result or "none")
end
