// c-ares, and what it does not tell: how long a negative answer holds.
#ifndef CARES_SHIM_H
#define CARES_SHIM_H

#include <ares.h>
#include <arpa/nameser.h>
#include <stdbool.h>

// Since c-ares 1.21 the status codes are an enum, which Swift cannot compare with the `int` that the functions return.

static inline bool cares_succeeded(int status) { return status == ARES_SUCCESS; }

/// Whether the name does not exist, or has no address of the family that was asked for.
static inline bool cares_is_denied(int status) { return status == ARES_ENOTFOUND || status == ARES_ENODATA; }

/// `ares_init_options`, with the behaviour of c-ares 1.18 in later versions too. It goes by the version at run time, because a
/// package that was built on Debian 12 runs with the c-ares of Debian 13.
static inline int cares_open(ares_channel *channel, const struct ares_options *given, int mask) {
  // Later versions append fields, which are zero here.
  struct {
    struct ares_options options;
    char later_fields[256];
  } padded = {*given, {0}};
  int version = 0;
  ares_version(&version);
  // Without given flags, 1.22 and later send EDNS and cookies, which some name servers and forwarders mishandle.
  mask |= ARES_OPT_FLAGS;
  // ARES_OPT_QUERY_CACHE, with a life of zero. The resolver has its own cache, and asks only when it wants a new answer.
  if (version >= 0x011700) mask |= 1 << 21;
  // Since 1.32, a server that is usually quick gets 250 ms, whatever the option says. Each try doubles that, so a slow name needs more tries.
  bool adapts = version >= 0x012000;
  padded.options.timeout = adapts ? 250 : 1000;
  padded.options.tries = adapts ? 5 : 2;
  mask |= ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES;
  return ares_init_options(channel, &padded.options, mask);
}

/// Asks for the addresses of one family of exactly this name. Newer versions of c-ares prefer a call that older ones lack.
static inline void cares_query(ares_channel channel, const char *name, int is_v6, ares_callback answered, void *argument) {
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
  ares_query(channel, name, ns_c_in, is_v6 ? ns_t_aaaa : ns_t_a, answered, argument);
#pragma GCC diagnostic pop
}

/// Seconds for which an answer without addresses holds (RFC 2308, 5); -1 where it does not say.
static inline long cares_negative_seconds(const unsigned char *answer, int count) {
  ns_msg message;
  ns_rr record;
  if (answer == 0 || ns_initparse(answer, count, &message) != 0) return -1;
  for (int index = 0; index < ns_msg_count(message, ns_s_ns); index++) {
    if (ns_parserr(&message, ns_s_ns, index, &record) != 0) return -1;
    // An SOA record ends in five numbers, the last of which is meant for this.
    if (ns_rr_type(record) != ns_t_soa || ns_rr_rdlen(record) < 22) continue;
    unsigned long minimum = ns_get32(ns_rr_rdata(record) + ns_rr_rdlen(record) - 4);
    unsigned long life = ns_rr_ttl(record);
    return (long)(life < minimum ? life : minimum);
  }
  return -1;
}

#endif
