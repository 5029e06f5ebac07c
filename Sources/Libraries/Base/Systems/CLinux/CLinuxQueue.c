#define _GNU_SOURCE
#include "CLinuxQueue.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/ip.h>
#include <netinet/ip6.h>
#include <string.h>
// After those of the C library, whose definitions they would repeat.
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_queue.h>
#include <linux/netfilter/xt_NFQUEUE.h>
#include <linux/netlink.h>

/// The longest IPv4 header, and the ports after it.
enum { COPIED_BYTES = 64 };
/// The kernel charges a socket's buffer with less than this for one packet's message.
enum { MESSAGE_BYTES = 2048 };

/// Netlink messages that are sent together. The names of a table and a chain are the only parts of varying length.
typedef struct {
  _Alignas(struct nlmsghdr) char bytes[2 * NFT_NAME_MAXLEN + 256];
  size_t count;
  struct nlmsghdr *last;
} request;

static void *append(request *request, const void *value, size_t size) {
  char *start = memcpy(request->bytes + request->count, value, size);
  memset(start + size, 0, NLMSG_ALIGN(size) - size);
  request->count += NLMSG_ALIGN(size);
  request->last->nlmsg_len = request->bytes + request->count - (char *)request->last;
  return start;
}

static void begin_message(request *request, uint16_t type, uint16_t flags, uint8_t family, uint16_t resource) {
  struct nlmsghdr header = {.nlmsg_type = type, .nlmsg_flags = NLM_F_REQUEST | flags};
  struct nfgenmsg general = {.nfgen_family = family, .version = NFNETLINK_V0, .res_id = htons(resource)};
  request->last = (struct nlmsghdr *)(request->bytes + request->count);
  append(request, &header, sizeof header);
  append(request, &general, sizeof general);
}

static void add(request *request, uint16_t type, const void *value, size_t size) {
  append(request, &(struct nlattr){.nla_len = NLA_HDRLEN + size, .nla_type = type}, NLA_HDRLEN);
  append(request, value, size);
}

static void add_number(request *request, uint16_t type, uint32_t number) { add(request, type, &(uint32_t){htonl(number)}, 4); }
static void add_text(request *request, uint16_t type, const char *text) { add(request, type, text, strlen(text) + 1); }

static struct nlattr *begin_nest(request *request, uint16_t type) {
  return append(request, &(struct nlattr){.nla_type = type | NLA_F_NESTED}, NLA_HDRLEN);
}

static void end_nest(request *request, struct nlattr *nest) { nest->nla_len = request->bytes + request->count - (char *)nest; }

/// The kernel has acted when this returns, and has answered only if it failed.
static int submit(int fd, const request *request) { return send(fd, request->bytes, request->count, 0) < 0 ? -errno : 0; }

/// Takes the error that the kernel has answered a request with. Any other message stays.
static int outcome(int fd) {
  struct {
    struct nlmsghdr header;
    int error;
  } answer;
  if (recv(fd, &answer, sizeof answer, MSG_DONTWAIT | MSG_PEEK) < 0 || answer.header.nlmsg_type != NLMSG_ERROR) return 0;
  return recv(fd, &answer, sizeof answer, MSG_DONTWAIT) < 0 ? -errno : answer.error;
}

static void begin_command(request *request, uint16_t queue, uint8_t command) {
  struct nfqnl_msg_config_cmd body = {.command = command};
  begin_message(request, NFNL_SUBSYS_QUEUE << 8 | NFQNL_MSG_CONFIG, 0, AF_UNSPEC, queue);
  add(request, NFQA_CFG_CMD, &body, sizeof body);
}

int cl_queue_socket(void) {
  int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_NETFILTER);
  return fd < 0 ? -errno : fd;
}

int cl_queue_bind(int fd, uint16_t queue, uint32_t length) {
  int on = 1, bytes = length * MESSAGE_BYTES / 2;
  setsockopt(fd, SOL_NETLINK, NETLINK_NO_ENOBUFS, &on, sizeof on);
  if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &bytes, sizeof bytes) < 0) {
    setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes);
  }
  request request = {0};
  struct nfqnl_msg_config_params copying = {.copy_range = htonl(COPIED_BYTES), .copy_mode = NFQNL_COPY_PACKET};
  begin_command(&request, queue, NFQNL_CFG_CMD_BIND);
  add(&request, NFQA_CFG_PARAMS, &copying, sizeof copying);
  add_number(&request, NFQA_CFG_QUEUE_MAXLEN, length);
  add_number(&request, NFQA_CFG_MASK, NFQA_CFG_F_FAIL_OPEN | NFQA_CFG_F_GSO);
  add_number(&request, NFQA_CFG_FLAGS, NFQA_CFG_F_FAIL_OPEN | NFQA_CFG_F_GSO);
  int code = submit(fd, &request);
  return code ? code : outcome(fd);
}

void cl_queue_unbind(int fd, uint16_t queue) {
  request request = {0};
  begin_command(&request, queue, NFQNL_CFG_CMD_UNBIND);
  submit(fd, &request);
}

static void set_address(struct sockaddr_storage *storage, int family, const void *address, const void *port) {
  struct sockaddr_in *v4 = (struct sockaddr_in *)storage;
  struct sockaddr_in6 *v6 = (struct sockaddr_in6 *)storage;
  storage->ss_family = family;
  memcpy(family == AF_INET ? &v4->sin_port : &v6->sin6_port, port, sizeof(in_port_t));
  if (family == AF_INET) memcpy(&v4->sin_addr, address, sizeof v4->sin_addr);
  if (family == AF_INET6) memcpy(&v6->sin6_addr, address, sizeof v6->sin6_addr);
}

static void read_addresses(const char *packet, size_t size, struct sockaddr_storage *source,
                           struct sockaddr_storage *destination) {
  const struct ip *v4 = (const struct ip *)packet;
  const struct ip6_hdr *v6 = (const struct ip6_hdr *)packet;
  if (size < sizeof *v4) return;
  bool is_v4 = v4->ip_v == 4;
  size_t ports = is_v4 ? v4->ip_hl * 4 : sizeof *v6;
  if (size < ports + 2 * sizeof(in_port_t) || (is_v4 ? v4->ip_p : v6->ip6_nxt) != IPPROTO_TCP) return;
  int family = is_v4 ? AF_INET : AF_INET6;
  set_address(source, family, is_v4 ? (const void *)&v4->ip_src : &v6->ip6_src, packet + ports);
  set_address(destination, family, is_v4 ? (const void *)&v4->ip_dst : &v6->ip6_dst, packet + ports + sizeof(in_port_t));
}

int cl_queue_receive(int fd, uint32_t *id, struct sockaddr_storage *source, struct sockaddr_storage *destination) {
  _Alignas(struct nlmsghdr) char bytes[1024];
  ssize_t count;
  struct sockaddr_nl sender;
  do {
    count = recvfrom(fd, bytes, sizeof bytes, 0, (struct sockaddr *)&sender, &(socklen_t){sizeof sender});
    if (count < 0) return -errno;
    // Other messages are errors of verdicts for packets that the kernel had dropped by then.
  } while (sender.nl_pid != 0 || ((struct nlmsghdr *)bytes)->nlmsg_type != (NFNL_SUBSYS_QUEUE << 8 | NFQNL_MSG_PACKET));
  *source = *destination = (struct sockaddr_storage){.ss_family = AF_UNSPEC};
  for (ssize_t at = NLMSG_SPACE(sizeof(struct nfgenmsg)); at + NLA_HDRLEN <= count;) {
    const struct nlattr *attribute = (const struct nlattr *)(bytes + at);
    if (attribute->nla_len < NLA_HDRLEN || at + attribute->nla_len > count) break;
    const char *value = bytes + at + NLA_HDRLEN;
    if (attribute->nla_type == NFQA_PACKET_HDR) *id = ntohl(((const struct nfqnl_msg_packet_hdr *)value)->packet_id);
    if (attribute->nla_type == NFQA_PAYLOAD) read_addresses(value, attribute->nla_len - NLA_HDRLEN, source, destination);
    at += NLA_ALIGN(attribute->nla_len);
  }
  return 0;
}

int cl_queue_verdict(int fd, uint16_t queue, uint32_t id, uint32_t mark, bool repeats) {
  request request = {0};
  struct nfqnl_msg_verdict_hdr verdict = {.verdict = htonl(repeats ? NF_REPEAT : mark ? NF_ACCEPT : NF_DROP), .id = htonl(id)};
  begin_message(&request, NFNL_SUBSYS_QUEUE << 8 | NFQNL_MSG_VERDICT, 0, AF_UNSPEC, queue);
  add(&request, NFQA_VERDICT_HDR, &verdict, sizeof verdict);
  if (mark) add_number(&request, NFQA_MARK, mark);
  return submit(fd, &request);
}

int cl_queue_add_compatible_rule(int nftables_fd, bool is_v6, const char *table, const char *chain, uint16_t queue) {
  if (strlen(table) >= NFT_NAME_MAXLEN || strlen(chain) >= NFT_NAME_MAXLEN) return -ENAMETOOLONG;
  struct xt_NFQ_info_v3 target = {.queuenum = queue, .queues_total = 1, .flags = NFQ_FLAG_BYPASS};
  request request = {0};
  begin_message(&request, NFNL_MSG_BATCH_BEGIN, 0, AF_UNSPEC, NFNL_SUBSYS_NFTABLES);
  uint8_t family = is_v6 ? NFPROTO_IPV6 : NFPROTO_IPV4;
  begin_message(&request, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND, family, 0);
  add_text(&request, NFTA_RULE_TABLE, table);
  add_text(&request, NFTA_RULE_CHAIN, chain);
  struct nlattr *expressions = begin_nest(&request, NFTA_RULE_EXPRESSIONS);
  struct nlattr *expression = begin_nest(&request, NFTA_LIST_ELEM);
  add_text(&request, NFTA_EXPR_NAME, "target");
  struct nlattr *data = begin_nest(&request, NFTA_EXPR_DATA);
  add_text(&request, NFTA_TARGET_NAME, "NFQUEUE");
  add_number(&request, NFTA_TARGET_REV, 3);
  add(&request, NFTA_TARGET_INFO, &target, sizeof target);
  end_nest(&request, data);
  end_nest(&request, expression);
  end_nest(&request, expressions);
  begin_message(&request, NFNL_MSG_BATCH_END, 0, AF_UNSPEC, NFNL_SUBSYS_NFTABLES);
  int code = submit(nftables_fd, &request);
  return code ? code : outcome(nftables_fd);
}
