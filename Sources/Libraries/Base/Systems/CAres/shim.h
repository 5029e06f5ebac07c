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
