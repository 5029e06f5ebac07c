#define _GNU_SOURCE
#include "CLinuxDatagram.h"

#include <errno.h>
#include <netinet/in.h>
#include <string.h>

typedef union {
  struct cmsghdr header;
  char bytes[CMSG_SPACE(sizeof(struct in6_pktinfo))];
} control;

int cl_set_packet_info(int fd, int family) {
  int on = 1, is_v6 = family == AF_INET6;
  return setsockopt(fd, is_v6 ? IPPROTO_IPV6 : IPPROTO_IP, is_v6 ? IPV6_RECVPKTINFO : IP_PKTINFO, &on, sizeof on) ? -errno : 0;
}

static void read_local(const struct cmsghdr *item, struct sockaddr_storage *local) {
  if (item->cmsg_level == IPPROTO_IP && item->cmsg_type == IP_PKTINFO) {
    struct in_pktinfo info;
    memcpy(&info, CMSG_DATA(item), sizeof info);
    // They differ for broadcast and multicast.
    if (info.ipi_addr.s_addr != info.ipi_spec_dst.s_addr) return;
    *(struct sockaddr_in *)local = (struct sockaddr_in){.sin_family = AF_INET, .sin_addr = info.ipi_addr};
  } else if (item->cmsg_level == IPPROTO_IPV6 && item->cmsg_type == IPV6_PKTINFO) {
    struct in6_pktinfo info;
    memcpy(&info, CMSG_DATA(item), sizeof info);
    if (IN6_IS_ADDR_MULTICAST(&info.ipi6_addr)) return;
    *(struct sockaddr_in6 *)local = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_addr = info.ipi6_addr};
  }
}

ssize_t cl_receive_at(int fd, void *bytes, size_t room, struct sockaddr_storage *sender, struct sockaddr_storage *local) {
  control extra;
  struct iovec part = {bytes, room};
  struct msghdr message = {.msg_name = sender, .msg_namelen = sizeof *sender, .msg_iov = &part, .msg_iovlen = 1,
                           .msg_control = &extra, .msg_controllen = sizeof extra};
  ssize_t count;
  do count = recvmsg(fd, &message, 0); while (count < 0 && errno == EINTR);
  if (count < 0) return -errno;
  local->ss_family = AF_UNSPEC;
  for (struct cmsghdr *item = CMSG_FIRSTHDR(&message); item; item = CMSG_NXTHDR(&message, item)) read_local(item, local);
  return count;
}

static void attach(struct msghdr *message, int level, int type, const void *value, size_t size) {
  struct cmsghdr *item = message->msg_control;
  *item = (struct cmsghdr){.cmsg_len = CMSG_LEN(size), .cmsg_level = level, .cmsg_type = type};
  memcpy(CMSG_DATA(item), value, size);
  message->msg_controllen = CMSG_SPACE(size);
}

ssize_t cl_send_from(int fd, const void *bytes, size_t count, const struct sockaddr *to, socklen_t length,
                     const struct sockaddr *local) {
  control extra;
  memset(&extra, 0, sizeof extra);
  struct iovec part = {(void *)bytes, count};
  struct msghdr message = {.msg_name = (void *)to, .msg_namelen = length, .msg_iov = &part, .msg_iovlen = 1, .msg_control = &extra};
  if (local->sa_family == AF_INET6) {
    struct in6_pktinfo info = {.ipi6_addr = ((const struct sockaddr_in6 *)local)->sin6_addr};
    attach(&message, IPPROTO_IPV6, IPV6_PKTINFO, &info, sizeof info);
  } else {
    struct in_pktinfo info = {.ipi_spec_dst = ((const struct sockaddr_in *)local)->sin_addr};
    attach(&message, IPPROTO_IP, IP_PKTINFO, &info, sizeof info);
  }
  ssize_t sent;
  do sent = sendmsg(fd, &message, MSG_NOSIGNAL); while (sent < 0 && errno == EINTR);
  return sent < 0 ? -errno : sent;
}
