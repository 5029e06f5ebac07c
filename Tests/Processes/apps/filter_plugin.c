// The proxy-wasm plug-in of filter_site.py. `pluginName` chooses its behaviour; -DABI=0_1_0 another version; -DEMPTY does nothing.
#define EXPORT(name) __attribute__((export_name(#name))) name
#define IMPORT(name) __attribute__((import_module("env"), import_name("proxy_" #name))) int name
#define WASI(name) __attribute__((import_module("wasi_snapshot_preview1"), import_name(#name))) int name
#define TEXT const char *, int
#define RESULT char **, int *
#define S(literal) literal, sizeof literal - 1
#define IN(text) text.bytes, text.size
#define OUT(text) &text.bytes, &text.size
#define VERSION_NAMED(version) EXPORT(proxy_abi_version_##version)
#define VERSION(version) VERSION_NAMED(version)

enum { CONTINUE, PAUSE };
enum { REQUEST_HEADERS, REQUEST_TRAILERS, RESPONSE_HEADERS, RESPONSE_TRAILERS };
enum { REQUEST_BODY, RESPONSE_BODY, DOWNSTREAM, UPSTREAM, CALL_BODY, GRPC_MESSAGE, CONFIGURATION = 7, CALL_DATA };
enum { INFO = 2, ALL = 1 << 30 };

void VERSION(ABI)(void) {}

#ifdef EMPTY
void EXPORT(proxy_on_context_create)(int id, int root) {}
int EXPORT(proxy_on_request_headers)(int id, int count, int ends) { return CONTINUE; }
int EXPORT(proxy_on_response_headers)(int id, int count, int ends) { return CONTINUE; }
int EXPORT(proxy_on_response_body)(int id, int size, int ends) { return CONTINUE; }
void EXPORT(proxy_on_log)(int id) {}
int EXPORT(proxy_on_done)(int id) { return 1; }
void EXPORT(proxy_on_delete)(int id) {}
#else
IMPORT(log)(int, TEXT);
IMPORT(get_property)(TEXT, RESULT);
IMPORT(set_property)(TEXT, TEXT);
IMPORT(get_header_map_value)(int, TEXT, RESULT);
IMPORT(get_header_map_pairs)(int, RESULT);
IMPORT(set_header_map_pairs)(int, TEXT);
IMPORT(add_header_map_value)(int, TEXT, TEXT);
IMPORT(replace_header_map_value)(int, TEXT, TEXT);
IMPORT(remove_header_map_value)(int, TEXT);
IMPORT(get_buffer_bytes)(int, int, int, RESULT);
IMPORT(set_buffer_bytes)(int, int, int, TEXT);
IMPORT(send_local_response)(int, TEXT, TEXT, TEXT, int);
IMPORT(set_effective_context)(int);
IMPORT(continue_stream)(int);
IMPORT(close_stream)(int);
IMPORT(http_call)(TEXT, TEXT, TEXT, TEXT, int, int *);
IMPORT(grpc_call)(TEXT, TEXT, TEXT, TEXT, TEXT, int, int *);
IMPORT(grpc_stream)(TEXT, TEXT, TEXT, TEXT, int *);
IMPORT(grpc_send)(int, TEXT, int);
IMPORT(define_metric)(int, TEXT, int *);
IMPORT(increment_metric)(int, long long);
IMPORT(record_metric)(int, long long);
IMPORT(set_tick_period_milliseconds)(int);
IMPORT(get_current_time_nanoseconds)(long long *);
IMPORT(get_shared_data)(TEXT, RESULT, int *);
IMPORT(set_shared_data)(TEXT, TEXT, int);
IMPORT(register_shared_queue)(TEXT, int *);
IMPORT(enqueue_shared_queue)(int, TEXT);
IMPORT(dequeue_shared_queue)(int, RESULT);
IMPORT(call_foreign_function)(TEXT, TEXT, RESULT);
__attribute__((import_module("env"), import_name("envoy_resolve_dns"))) int resolve_dns(TEXT, int *);
WASI(environ_sizes_get)(int *, int *);
WASI(environ_get)(char **, char *);

typedef struct { char *bytes; int size; } text;
static char heap[1 << 22];
static int used, kept, counter, histogram, queue, resolving, waiting[1024];
static text name, configuration, function;

// A ring: only what was allocated at the start has to last.
void *EXPORT(proxy_on_memory_allocate)(int size) {
  if (used + size > sizeof heap) used = kept;
  return heap + (used += size) - size;
}

static int equals(text value, const char *other) {
  for (int i = 0; i < value.size; i++) if (value.bytes[i] != other[i]) return 0;
  return !other[value.size];
}

static text header(const char *key, int size) {
  text value = {0};
  get_header_map_value(REQUEST_HEADERS, key, size, OUT(value));
  return value;
}

static int refuse(int status) {
  send_local_response(status, S("by plug-in"), S("refused"), 0, 0, -1);
  return PAUSE;
}

int EXPORT(proxy_on_configure)(int root, int size) {
  get_property(S("plugin_root_id"), OUT(name));
  get_buffer_bytes(CONFIGURATION, 0, size, OUT(configuration));
  kept = used;
  if (equals(name, "restless")) set_tick_period_milliseconds(1);
  if (equals(name, "slow-start")) for (volatile int i = 0; i < 100000000; i++) {}
  if (equals(name, "host")) {
    define_metric(0, S("plugin.requests"), &counter);
    define_metric(2, S("plugin.sizes"), &histogram);
    register_shared_queue(S("ticks"), &queue);
    set_tick_period_milliseconds(20);
  }
  return !equals(name, "misconfigured");
}

// Some ten instructions a round.
static void work(int rounds) { for (volatile int i = 0; i < rounds; i++) {} }

// Takes about this many of the host's slices of 5 ms, on a machine of any speed and however long it is paused between them.
static void work_for_slices(int count) {
  while (count--) {
    long long began, now;
    get_current_time_nanoseconds(&began);
    do get_current_time_nanoseconds(&now); while (now - began < 5000000);
  }
}

void EXPORT(proxy_on_tick)(int root) {
  if (equals(name, "restless")) work_for_slices(8);
  else enqueue_shared_queue(queue, S("tick"));
}

void EXPORT(proxy_on_queue_ready)(int root, int id) {
  text item;
  if (!dequeue_shared_queue(id, OUT(item))) set_shared_data(S("last"), IN(item), 0);
}

static void tell_property(const char *path, int size) {
  text value = {0};
  get_property(path, size, OUT(value));
  add_header_map_value(REQUEST_HEADERS, S("x-properties"), IN(value));
}

static void use_host(void) {
  text last = {0}, pairs;
  int version, count, size;
  char *variables[4], environment[64];
  increment_metric(counter, 1);
  record_metric(histogram, 7);
  get_header_map_pairs(REQUEST_HEADERS, OUT(pairs));
  set_header_map_pairs(REQUEST_HEADERS, IN(pairs));
  get_shared_data(S("last"), OUT(last), &version);
  add_header_map_value(REQUEST_HEADERS, S("x-shared"), IN(last));
  set_property(S("own"), S("mine"));
  tell_property(S("request\0method"));
  tell_property(S("node\0metadata\0NAMESPACE"));
  tell_property(S("connection\0uri_san_peer_certificate"));
  tell_property(S("own"));
  environ_sizes_get(&count, &size);
  environ_get(variables, environment);
  add_header_map_value(REQUEST_HEADERS, S("x-environment"), variables[0], size - 1);
  char statuses[] = {
    '0' + log(INFO, (char *)-16, 32), '0' + add_header_map_value(REQUEST_HEADERS, S("x-split"), S("a\r\nb: c")),
    '0' + set_shared_data(S("last"), S(""), -1), '0' + set_header_map_pairs(REQUEST_HEADERS, S("\2\0\0\0\7")),
  };
  add_header_map_value(REQUEST_HEADERS, S("x-statuses"), statuses, sizeof statuses);
}

static int call(int id) {
  text cluster = header(S("x-cluster")), kind = header(S("x-call")), pairs;
  int token, status;
  get_header_map_pairs(REQUEST_HEADERS, OUT(pairs));
  if (equals(kind, "unary")) status = grpc_call(IN(cluster), S("test.Echo"), S("Say"), 0, 0, S("once"), 20000, &token);
  else if (equals(kind, "stream"))
    status = grpc_stream(IN(cluster), S("test.Echo"), S("Say"), 0, 0, &token) || grpc_send(token, S("streamed"), 1);
  else status = http_call(IN(cluster), IN(pairs), S("asked"), S("\1\0\0\0\1\0\0\0\1\0\0\0t\0v\0"), 20000, &token);
  if (status) return refuse(502);
  waiting[token % 1024] = id;
  return PAUSE;
}

static void answered(int token, int buffer, int size) {
  text answer = {0};
  get_buffer_bytes(buffer, 0, size, OUT(answer));
  set_effective_context(waiting[token % 1024]);
  add_header_map_value(REQUEST_HEADERS, S("x-answer"), IN(answer));
  continue_stream(0);
}

void EXPORT(proxy_on_http_call_response)(int root, int token, int headers, int size, int trailers) { answered(token, CALL_BODY, size); }
void EXPORT(proxy_on_grpc_receive)(int root, int token, int size) { answered(token, GRPC_MESSAGE, size); }

// The host's status is added to 210.
static int tell(int status, text result) {
  send_local_response(210 + status, S("by plug-in"), IN(result), 0, 0, -1);
  return PAUSE;
}

// The function `x-function` with the body for its arguments; then the filter state `test.key`, where that has no result.
static int call_foreign(int size) {
  text arguments = {0}, result = {0};
  get_buffer_bytes(REQUEST_BODY, 0, size, OUT(arguments));
  int status = call_foreign_function(IN(function), IN(arguments), OUT(result));
  if (!result.size) get_property(S("filter_state\0test.key"), OUT(result));
  return tell(status, result);
}

static int evaluate(text expression) {
  text token = {0}, result = {0}, none = {0};
  int status = call_foreign_function(S("expr_create"), IN(expression), OUT(token));
  if (status) return tell(status, none);
  status = call_foreign_function(S("expr_evaluate"), IN(token), OUT(result));
  if (header(S("x-keep")).size) return tell(status, result);
  call_foreign_function(S("expr_delete"), IN(token), 0, 0);
  return call_foreign_function(S("expr_evaluate"), IN(token), OUT(none)) == 1 ? tell(status, result) : refuse(500);
}

static int use_envoy(int id) {
  text expression = header(S("x-expression")), host = header(S("x-resolve"));
  int token;
  function = header(S("x-function"));
  if (expression.size) return evaluate(expression);
  if (!host.size) return CONTINUE;
  resolving = id;
  return resolve_dns(IN(host), &token) ? refuse(502) : PAUSE;
}

void EXPORT(envoy_on_resolve_dns)(int root, int token, int size) {
  text answer = {0};
  get_buffer_bytes(CALL_DATA, 0, size, OUT(answer));
  set_effective_context(resolving);
  tell(0, answer);
}

void EXPORT(proxy_on_foreign_function)(int id, int function, int size) { __builtin_trap(); }

static int recurse(int depth) { return recurse(depth + 1) * used + recurse(depth + 2); }

static void misbehave(text fault) {
  if (equals(fault, "loop")) for (volatile int i = 0;; i++) {}
  if (equals(fault, "work")) work_for_slices(6);
  if (equals(fault, "early")) {
    continue_stream(0);
    work(30000000);
    add_header_map_value(REQUEST_HEADERS, S("x-late"), S("yes"));
  }
  if (equals(fault, "slow")) for (;;) header(S("x-fault"));
  if (equals(fault, "recurse")) used = recurse(0);
  if (equals(fault, "address")) *(volatile int *)-8 = 1;
  if (equals(fault, "memory") && __builtin_wasm_memory_grow(0, 16384) == -1) __builtin_trap();
  if (equals(fault, "trap")) __builtin_trap();
}

#ifdef FIRST_ABI
int EXPORT(proxy_on_request_headers)(int id, int count) {
#else
int EXPORT(proxy_on_request_headers)(int id, int count, int ends) {
#endif
  text path = header(S("x-path"));
  if (path.size) replace_header_map_value(REQUEST_HEADERS, S(":path"), IN(path));
  add_header_map_value(REQUEST_HEADERS, S("x-plugins"), IN(name));
  if (configuration.size) add_header_map_value(REQUEST_HEADERS, S("x-configuration"), IN(configuration));
  if (equals(name, "token") && !equals(header(S("x-token")), "secret")) return refuse(401);
  if (equals(name, "token")) remove_header_map_value(REQUEST_HEADERS, S("x-token"));
  if (equals(name, "host")) use_host();
  if (equals(name, "envoy")) return use_envoy(id);
  misbehave(header(S("x-fault")));
  return equals(name, "call") ? call(id) : CONTINUE;
}

int EXPORT(proxy_on_response_headers)(int id, int count, int ends) {
  add_header_map_value(RESPONSE_HEADERS, S("x-plugins"), IN(name));
  return CONTINUE;
}

int EXPORT(proxy_on_response_trailers)(int id, int count) {
  add_header_map_value(RESPONSE_TRAILERS, S("x-trailer"), IN(name));
  return CONTINUE;
}

// Leaves content-length as it is.
static int rewrite(int buffer, int ends) {
  if (equals(name, "wrap") && !ends) return PAUSE;
  if (equals(name, "wrap")) set_buffer_bytes(buffer, 0, 0, S("<"));
  if (ends && (equals(name, "wrap") || equals(name, "append"))) set_buffer_bytes(buffer, ALL, 0, S(">"));
  return CONTINUE;
}

// Adds one to the digit of `passes=0` in the bytes of a connection, and closes one that says `forbidden`.
static void inspect(int buffer, int size) {
  text data = {0}, address = {0};
  get_buffer_bytes(buffer, 0, size, OUT(data));
  for (int i = 0; i + 9 <= data.size; i++) {
    if (equals((text){data.bytes + i, 9}, "forbidden")) close_stream(buffer);
    if (equals((text){data.bytes + i, 7}, "passes=")) data.bytes[i + 7]++;
    if (equals((text){data.bytes + i, 9}, "who am I?") && !get_property(S("source\0address"), OUT(address))) log(INFO, IN(address));
  }
  set_buffer_bytes(buffer, 0, size, IN(data));
}

int EXPORT(proxy_on_request_body)(int id, int size, int ends) {
  if (equals(name, "envoy")) return ends ? call_foreign(size) : PAUSE;
  return rewrite(REQUEST_BODY, ends);
}

int EXPORT(proxy_on_response_body)(int id, int size, int ends) { return rewrite(RESPONSE_BODY, ends); }

int EXPORT(proxy_on_upstream_data)(int id, int size, int ends) {
  if (equals(name, "inspect")) inspect(UPSTREAM, size);
  return rewrite(UPSTREAM, ends);
}

int EXPORT(proxy_on_downstream_data)(int id, int size, int ends) {
  text start = {0};
  get_buffer_bytes(DOWNSTREAM, 0, 4, OUT(start));
  if (equals(start, "quit")) close_stream(DOWNSTREAM);
  if (equals(name, "inspect")) inspect(DOWNSTREAM, size);
  return rewrite(DOWNSTREAM, ends);
}

void EXPORT(proxy_on_log)(int id) {
  text peer = {0}, note = header(S("x-note"));
  if (equals(name, "host")) log(INFO, S("request logged"));
  if (!note.size) return;
  work(30000000);
  if (!get_property(S("source\0address"), OUT(peer)) && peer.size) log(INFO, IN(note));
}

void EXPORT(proxy_on_downstream_connection_close)(int id, int peer) { log(INFO, S("connection closed")); }
#endif
