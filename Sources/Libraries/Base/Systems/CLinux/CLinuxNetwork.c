#define _GNU_SOURCE
#include "CLinuxNetwork.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <linux/fib_rules.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/random.h>
#include <sys/un.h>
#include <unistd.h>

static int write_file(const char *path, const char *text) {
  int fd = open(path, O_WRONLY | O_CLOEXEC);
  if (fd < 0) return -errno;
  ssize_t written = write(fd, text, strlen(text));
  int code = written < 0 ? -errno : 0;
  close(fd);
  return code;
}

static int enter_private_network(void) {
  uid_t user = geteuid();
  gid_t group = getegid();
  if (user == 0) return unshare(CLONE_NEWNET) < 0 ? -errno : 0;
  if (unshare(CLONE_NEWUSER | CLONE_NEWNET) < 0) return -errno;
  // The same numbers inside: servers such as PostgreSQL refuse to be root.
  char map[64];
  int code = write_file("/proc/self/setgroups", "deny");
  snprintf(map, sizeof map, "%u %u 1", group, group);
  if (code == 0) code = write_file("/proc/self/gid_map", map);
  snprintf(map, sizeof map, "%u %u 1", user, user);
  return code ? code : write_file("/proc/self/uid_map", map);
}

// Asks for a private network; programs that are started from here do not see it.
#define WISH "MESH_NODE_PRIVATE_NETWORK"
static int status = 1;
static int door = -1;
static char name[64];
static char **arguments;

/// Names without a file belong to one network: this one has to be made before the program leaves it.
static int open_door(void) {
  uint64_t number = 0;
  if (getrandom(&number, sizeof number, 0) != sizeof number) return -errno;
  snprintf(name, sizeof name, "@mesh-network-%d-%016llx", getpid(), (unsigned long long)number);
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  memcpy(address.sun_path + 1, name + 1, strlen(name + 1));
  socklen_t length = offsetof(struct sockaddr_un, sun_path) + strlen(name);
  door = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (door < 0 || bind(door, (struct sockaddr *)&address, length) < 0 || listen(door, 16) < 0) return -errno;
  return 0;
}

__attribute__((constructor)) static void begin(int count, char **words) {
  (void)count;
  arguments = words;
  if (!getenv(WISH)) return;
  unsetenv(WISH);
  status = open_door();
  if (status == 0) status = enter_private_network();
}

int cl_restart_in_private_network(void) {
  if (setenv(WISH, "1", 1) < 0) return -errno;
  execv("/proc/self/exe", arguments);
  int code = -errno;
  unsetenv(WISH);
  return code;
}

int cl_private_network_status(void) { return status; }
int cl_private_network_door(void) { return door; }
const char *cl_private_network_name(void) { return name; }

typedef struct {
  struct nlmsghdr header;
  char rest[256];
} message;

static void add_attribute(message *message, unsigned short type, const void *value, size_t size) {
  struct rtattr *attribute = (struct rtattr *)((char *)message + NLMSG_ALIGN(message->header.nlmsg_len));
  attribute->rta_type = type;
  attribute->rta_len = RTA_LENGTH(size);
  memcpy(RTA_DATA(attribute), value, size);
  message->header.nlmsg_len = NLMSG_ALIGN(message->header.nlmsg_len) + RTA_ALIGN(attribute->rta_len);
}

/// Sends a request of rtnetlink and waits for its answer.
static int ask_kernel(int fd, message *message, unsigned short type, unsigned short flags) {
  message->header.nlmsg_type = type;
  message->header.nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK | flags;
  if (send(fd, message, message->header.nlmsg_len, 0) < 0) return -errno;
  struct {
    struct nlmsghdr header;
    struct nlmsgerr error;
    char rest[512];
  } answer;
  if (recv(fd, &answer, sizeof answer, 0) < 0) return -errno;
  return answer.header.nlmsg_type == NLMSG_ERROR ? answer.error.error : -EPROTO;
}

static int add_address(int fd, int lo, unsigned char family, const void *bytes, size_t size) {
  message message = {0};
  struct ifaddrmsg *body = NLMSG_DATA(&message.header);
  message.header.nlmsg_len = NLMSG_LENGTH(sizeof *body);
  body->ifa_family = family;
  body->ifa_prefixlen = size * 8;
  body->ifa_scope = RT_SCOPE_HOST;
  body->ifa_index = lo;
  // Nobody else can have it here, so it is good at once.
  body->ifa_flags = family == AF_INET6 ? IFA_F_NODAD : 0;
  add_attribute(&message, IFA_LOCAL, bytes, size);
  add_attribute(&message, IFA_ADDRESS, bytes, size);
  int code = ask_kernel(fd, &message, RTM_NEWADDR, NLM_F_CREATE | NLM_F_EXCL);
  return code == -EEXIST ? 0 : code;
}

/// Every address of the family is one of this network.
static int add_route(int fd, int lo, unsigned char family, const void *source, size_t size) {
  message message = {0};
  struct rtmsg *body = NLMSG_DATA(&message.header);
  message.header.nlmsg_len = NLMSG_LENGTH(sizeof *body);
  body->rtm_family = family;
  body->rtm_table = RT_TABLE_LOCAL;
  body->rtm_protocol = RTPROT_BOOT;
  body->rtm_scope = RT_SCOPE_HOST;
  body->rtm_type = RTN_LOCAL;
  add_attribute(&message, RTA_OIF, &lo, sizeof lo);
  if (source) add_attribute(&message, RTA_PREFSRC, source, size);
  return ask_kernel(fd, &message, RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE);
}

static int bring_up(const char *name) {
  int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return -errno;
  struct ifreq request = {0};
  strncpy(request.ifr_name, name, sizeof request.ifr_name - 1);
  int code = ioctl(fd, SIOCGIFFLAGS, &request) < 0 ? -errno : 0;
  request.ifr_flags |= IFF_UP;
  if (code == 0 && ioctl(fd, SIOCSIFFLAGS, &request) < 0) code = -errno;
  close(fd);
  return code;
}

int cl_make_all_local(const struct sockaddr *own) {
  int code = bring_up("lo");
  if (code) return code;
  int lo = if_nametoindex("lo");
  int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);
  if (fd < 0) return -errno;
  const void *v4 = own->sa_family == AF_INET ? &((const struct sockaddr_in *)own)->sin_addr : NULL;
  const void *v6 = own->sa_family == AF_INET6 ? &((const struct sockaddr_in6 *)own)->sin6_addr : NULL;
  if (v4) code = add_address(fd, lo, AF_INET, v4, 4);
  if (v6 && code == 0) code = add_address(fd, lo, AF_INET6, v6, 16);
  if (code == 0) code = add_route(fd, lo, AF_INET, v4, 4);
  // A kernel without IPv6 does without it.
  int other = code == 0 ? add_route(fd, lo, AF_INET6, v6, 16) : 0;
  close(fd);
  return code ? code : v6 ? other : 0;
}

int cl_enter_network(int namespace_fd) { return setns(namespace_fd, CLONE_NEWNET) < 0 ? -errno : 0; }

int cl_join_network(int namespace_fd) {
  int code = open_door();
  return code ? code : cl_enter_network(namespace_fd);
}

/// Adds or removes a route or rule. Finding it as wanted is no error.
static int change_routing(message *message, bool present, unsigned short add, unsigned short remove) {
  int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);
  if (fd < 0) return -errno;
  int code = ask_kernel(fd, message, present ? add : remove, present ? NLM_F_CREATE | NLM_F_EXCL : 0);
  close(fd);
  return (present ? code == -EEXIST : code == -ESRCH || code == -ENOENT) ? 0 : code;
}

static bool has_outer_ipv4_address(void) {
  struct ifaddrs *first;
  if (getifaddrs(&first) < 0) return false;
  bool found = false;
  for (struct ifaddrs *entry = first; entry && !found; entry = entry->ifa_next) {
    found = entry->ifa_addr && entry->ifa_addr->sa_family == AF_INET && !(entry->ifa_flags & IFF_LOOPBACK);
  }
  freeifaddrs(first);
  return found;
}

int cl_set_loopback_route(bool present, int family, const uint8_t *prefix, uint8_t bits, uint8_t table) {
  int lo = if_nametoindex("lo");
  message message = {0};
  struct rtmsg *body = NLMSG_DATA(&message.header);
  message.header.nlmsg_len = NLMSG_LENGTH(sizeof *body);
  body->rtm_family = family;
  body->rtm_dst_len = bits;
  body->rtm_table = table ? table : RT_TABLE_MAIN;
  body->rtm_protocol = RTPROT_BOOT;
  // Only the host's scope lets 127.0.0.1 be the source, where there is no other address. Removal matches any scope.
  bool is_link = !table && family == AF_INET && has_outer_ipv4_address();
  body->rtm_scope = !present ? RT_SCOPE_NOWHERE : is_link ? RT_SCOPE_LINK : RT_SCOPE_HOST;
  body->rtm_type = table ? RTN_LOCAL : RTN_UNICAST;
  add_attribute(&message, RTA_OIF, &lo, sizeof lo);
  if (bits) add_attribute(&message, RTA_DST, prefix, family == AF_INET ? 4 : 16);
  return change_routing(&message, present, RTM_NEWROUTE, RTM_DELROUTE);
}

int cl_set_mark_rule(bool present, int family, uint32_t mark, uint8_t table, uint32_t priority) {
  message message = {0};
  struct fib_rule_hdr *body = NLMSG_DATA(&message.header);
  message.header.nlmsg_len = NLMSG_LENGTH(sizeof *body);
  body->family = family;
  body->table = table;
  body->action = FR_ACT_TO_TBL;
  add_attribute(&message, FRA_FWMARK, &mark, sizeof mark);
  add_attribute(&message, FRA_PRIORITY, &priority, sizeof priority);
  return change_routing(&message, present, RTM_NEWRULE, RTM_DELRULE);
}

int cl_bind_privately(const char *source, const char *target) {
  if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) < 0) return -errno;
  return mount(source, target, NULL, MS_BIND, NULL) < 0 ? -errno : 0;
}

int cl_set_transparent(int fd, int family) {
  int on = 1;
  bool is_v6 = family == AF_INET6;
  return setsockopt(fd, is_v6 ? SOL_IPV6 : SOL_IP, is_v6 ? IPV6_TRANSPARENT : IP_TRANSPARENT, &on, sizeof on) < 0 ? -errno : 0;
}

int cl_set_mark(int fd, uint32_t mark) {
  return setsockopt(fd, SOL_SOCKET, SO_MARK, &mark, sizeof mark) < 0 ? -errno : 0;
}

ssize_t cl_send_descriptors(int fd, const void *bytes, size_t count, const int *descriptors, int descriptor_count) {
  if (descriptor_count > CL_DESCRIPTORS_MAX) return -EINVAL;
  union {
    char bytes[CMSG_SPACE(CL_DESCRIPTORS_MAX * sizeof(int))];
    struct cmsghdr aligned;
  } control;
  struct iovec part = {.iov_base = (void *)bytes, .iov_len = count};
  struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1};
  if (descriptor_count > 0) {
    size_t size = descriptor_count * sizeof(int);
    message.msg_control = control.bytes;
    message.msg_controllen = CMSG_SPACE(size);
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(size);
    memcpy(CMSG_DATA(header), descriptors, size);
  }
  ssize_t sent;
  do sent = sendmsg(fd, &message, MSG_NOSIGNAL);
  while (sent < 0 && errno == EINTR);
  return sent < 0 ? -errno : sent;
}

ssize_t cl_receive_descriptors(int fd, void *bytes, size_t count, int *descriptors, int *descriptor_count) {
  union {
    char bytes[CMSG_SPACE(CL_DESCRIPTORS_MAX * sizeof(int))];
    struct cmsghdr aligned;
  } control;
  struct iovec part = {.iov_base = bytes, .iov_len = count};
  struct msghdr message = {
      .msg_iov = &part, .msg_iovlen = 1, .msg_control = control.bytes, .msg_controllen = sizeof control.bytes};
  *descriptor_count = 0;
  ssize_t got;
  do got = recvmsg(fd, &message, MSG_CMSG_CLOEXEC);
  while (got < 0 && errno == EINTR);
  if (got < 0) return -errno;
  for (struct cmsghdr *header = CMSG_FIRSTHDR(&message); header; header = CMSG_NXTHDR(&message, header)) {
    if (header->cmsg_level != SOL_SOCKET || header->cmsg_type != SCM_RIGHTS) continue;
    int found = (header->cmsg_len - CMSG_LEN(0)) / sizeof(int);
    memcpy(descriptors, CMSG_DATA(header), found * sizeof(int));
    *descriptor_count = found;
  }
  return got;
}
