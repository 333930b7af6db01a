/* A message is one packet: a byte with its type, and then its text. */
#include "fs/mount/keeper_link.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>

enum { ANSWER_TIMEOUT_MS = 10 * 1000 };

union descriptor_buffer {
	struct cmsghdr header;
	char bytes[CMSG_SPACE(sizeof(int))];
};

int keeper_link_map(struct keeper_link *link, int fd)
{
	void *page = mmap(NULL, KEEPER_PAGE_BYTES, PROT_READ | PROT_WRITE,
			  MAP_SHARED, fd, 0);

	if (page == MAP_FAILED) {
		return -errno;
	}
	link->page = page;
	link->page_fd = fd;
	return 0;
}

int keeper_link_send(const struct keeper_link *link,
		     enum keeper_message_type type, const char *text, int fd)
{
	uint8_t type_byte = (uint8_t)type;
	struct iovec parts[] = {{&type_byte, 1}, {(char *)text, strlen(text)}};
	struct msghdr packet = {.msg_iov = parts, .msg_iovlen = 2};
	union descriptor_buffer control = {.bytes = {0}};

	if (fd >= 0) {
		control.header.cmsg_len = CMSG_LEN(sizeof(fd));
		control.header.cmsg_level = SOL_SOCKET;
		control.header.cmsg_type = SCM_RIGHTS;
		memcpy(control.bytes + CMSG_LEN(0), &fd, sizeof(fd));
		packet.msg_control = &control;
		packet.msg_controllen = sizeof(control);
	}
	return sendmsg(link->socket_fd, &packet, MSG_DONTWAIT) < 0 ? -errno : 0;
}

int keeper_link_receive(const struct keeper_link *link,
			struct keeper_message *out)
{
	uint8_t type_byte = 0;
	struct iovec parts[] = {{&type_byte, 1},
				{out->text, sizeof(out->text) - 1}};
	union descriptor_buffer control;
	struct msghdr packet = {.msg_iov = parts,
				.msg_iovlen = 2,
				.msg_control = &control,
				.msg_controllen = sizeof(control)};
	ssize_t n;

	*out = (struct keeper_message){.fd = -1};
	/* ECONNRESET is reported once, before the remaining messages. */
	do {
		n = recvmsg(link->socket_fd, &packet,
			    MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
	} while (n < 0 && errno == ECONNRESET);
	if (n <= 0) {
		return n < 0 && errno == EAGAIN ? -EAGAIN : -EPIPE;
	}
	out->type = type_byte;
	if (packet.msg_controllen >= CMSG_LEN(sizeof(int))) {
		memcpy(&out->fd, control.bytes + CMSG_LEN(0), sizeof(int));
	}
	return 0;
}

int keeper_link_ask(const struct keeper_link *link)
{
	struct pollfd answered = {.fd = link->socket_fd, .events = POLLIN};
	struct keeper_message answer = {.fd = -1};
	int rv = keeper_link_send(link, KEEPER_ASK, "", -1);

	while (rv == 0 && answer.type != KEEPER_CHANNEL) {
		rv = poll(&answered, 1, ANSWER_TIMEOUT_MS) == 1
			     ? keeper_link_receive(link, &answer)
			     : -ETIMEDOUT;
	}
	if (rv != 0) {
		return rv;
	}
	return answer.fd >= 0 ? answer.fd : -ENOTCONN;
}
