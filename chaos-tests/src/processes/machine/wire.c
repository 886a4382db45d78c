// Carries the IP packets between network namespaces, over links that can be slow, distant, lossy, or a black hole for
// large packets. It needs nothing of the kernel but TUN devices; many kernels lack netem.
//
// It reads one command at a time from standard input, answers each with the line "ok", and ends with its input:
//
//   attach ADDRESS NAMESPACE_FILE
//       The host with this address, whose last byte is its id and below 128, reaches all such hosts through this program.
//       It still reaches the upper half of its /24 directly, which leaves a clean network for whoever watches.
//   set ID BYTES_PER_SECOND ROUND_TRIP_MS LOSS_PERCENT PACKET_BYTES_MAX
//       Changes both directions of a host's link. 0 turns a property off. Between two hosts, the longer round trip holds.

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

enum { HOSTS = 128, MTU = 1500, IP_HEADER_BYTES = 20, PACKETS_PER_TURN = 64 };

// A link with a rate queues this much, and drops what comes on top.
static const double QUEUE_SECONDS = 0.1;

struct link {
    double bytes_per_second, round_trip_ms, loss_percent;
    int packet_bytes_max;
    // When each direction will have sent its queue.
    double outward_free_at, inward_free_at;
};

struct packet {
    struct packet *next;
    double due;
    int length;
    unsigned char bytes[MTU];
};

// The packets under way to one host, in the order in which they are due.
struct queue {
    struct packet *first, *last;
};

static struct link links[HOSTS];
static struct queue queues[HOSTS];
// Standard input at 0, then the TUN device of each host at its id, or -1.
static struct pollfd inputs[HOSTS];
static int last_id;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void check_id(int id) {
    if (id < 1 || id >= HOSTS) errx(1, "the id of a host is from 1 to %d, not %d", HOSTS - 1, id);
}

static void attach(const char *address, const char *namespace_file) {
    unsigned char bytes[4];
    if (inet_pton(AF_INET, address, bytes) != 1) errx(1, "%s is no IPv4 address", address);
    int id = bytes[3];
    check_id(id);
    int namespace = open(namespace_file, O_RDONLY | O_CLOEXEC);
    if (namespace < 0 || setns(namespace, CLONE_NEWNET) < 0) err(1, "enter %s", namespace_file);
    close(namespace);

    struct ifreq request = {.ifr_name = "wire", .ifr_flags = IFF_TUN | IFF_NO_PI};
    int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (device < 0 || ioctl(device, TUNSETIFF, &request) < 0) err(1, "create a device with /dev/net/tun");

    FILE *ip = popen("ip -batch -", "w");
    if (!ip) err(1, "run ip");
    // The long queue keeps the device from dropping packets while this program waits for a processor.
    fprintf(ip, "link set wire mtu %d txqueuelen 20000 up\n", MTU);
    // CUBIC is the default of most distributions. BBR would hide the effects of loss.
    fprintf(ip, "route add %d.%d.%d.0/25 dev wire src %s congctl cubic\n", bytes[0], bytes[1], bytes[2], address);
    if (pclose(ip) != 0) errx(1, "ip could not route %s through its device", address);

    inputs[id].fd = device;
    if (id > last_id) last_id = id;
}

// Reads and executes one command. The caller writes each in one piece, and waits for the answer.
static void obey(void) {
    char line[512] = {0}, address[16], namespace_file[256];
    if (read(STDIN_FILENO, line, sizeof line - 1) <= 0) exit(0);
    struct link link = {0};
    int id;
    if (sscanf(line, "attach %15s %255s", address, namespace_file) == 2) {
        attach(address, namespace_file);
    } else if (sscanf(line, "set %d %lf %lf %lf %d", &id, &link.bytes_per_second, &link.round_trip_ms,
                      &link.loss_percent, &link.packet_bytes_max) == 5) {
        check_id(id);
        links[id] = link;
    } else {
        errx(1, "unknown command: %s", line);
    }
    puts("ok");
    fflush(stdout);
}

// Sends a packet over one direction of a link, and postpones it by the wait in the queue. Returns 0 if it is dropped.
static int passes(const struct link *link, double *free_at, struct packet *packet) {
    if (link->packet_bytes_max && packet->length > link->packet_bytes_max) return 0;
    if (drand48() * 100 < link->loss_percent) return 0;
    if (!link->bytes_per_second) return 1;
    double begins = *free_at > packet->due ? *free_at : packet->due;
    if (begins - packet->due > QUEUE_SECONDS) return 0;
    packet->due = *free_at = begins + packet->length / link->bytes_per_second;
    return 1;
}

// Nearly every packet belongs at the end. One from a nearer host overtakes those from distant ones.
static void enqueue(struct queue *queue, struct packet *packet) {
    struct packet **place = &queue->first;
    if (queue->first && queue->last->due <= packet->due) place = &queue->last->next;
    while (*place && (*place)->due <= packet->due) place = &(*place)->next;
    packet->next = *place;
    *place = packet;
    if (!packet->next) queue->last = packet;
}

// Puts a packet from the host `from` on its way. Returns 0 if it is dropped.
static int route(int from, struct packet *packet) {
    int is_ipv4 = packet->length >= IP_HEADER_BYTES && packet->bytes[0] >> 4 == 4;
    // The header ends with the address of the receiver.
    int to = is_ipv4 ? packet->bytes[IP_HEADER_BYTES - 1] : 0;
    if (to < 1 || to > last_id || inputs[to].fd < 0) return 0;
    struct link *sender = &links[from], *receiver = &links[to];
    packet->due = now();
    if (!passes(sender, &sender->outward_free_at, packet)) return 0;
    if (!passes(receiver, &receiver->inward_free_at, packet)) return 0;
    const struct link *longer = sender->round_trip_ms > receiver->round_trip_ms ? sender : receiver;
    packet->due += longer->round_trip_ms / 2 / 1000;
    enqueue(&queues[to], packet);
    return 1;
}

static void receive(int from) {
    for (int count = 0; count < PACKETS_PER_TURN; count++) {
        struct packet *packet = malloc(sizeof *packet);
        if (!packet) err(1, "allocate a packet");
        int length = packet->length = (int)read(inputs[from].fd, packet->bytes, MTU);
        if (length <= 0 || !route(from, packet)) free(packet);
        if (length <= 0) return;
    }
}

// Hands over the packets that are due. Returns the seconds until the next one is, at most 1.
static double deliver(void) {
    double time = now(), wait = 1;
    for (int to = 1; to <= last_id; to++) {
        struct packet *packet;
        while ((packet = queues[to].first) && packet->due <= time) {
            if (write(inputs[to].fd, packet->bytes, packet->length) < 0) warn("deliver a packet to host %d", to);
            queues[to].first = packet->next;
            free(packet);
        }
        if (packet && packet->due - time < wait) wait = packet->due - time;
    }
    return wait;
}

int main(void) {
    // A real link does not slow down when its hosts are busy. Without the right to this priority, it merely does.
    setpriority(PRIO_PROCESS, 0, -10);
    for (int id = 0; id < HOSTS; id++) inputs[id] = (struct pollfd){.fd = id ? -1 : STDIN_FILENO, .events = POLLIN};
    for (;;) {
        double wait = deliver();
        struct timespec timeout = {.tv_sec = (time_t)wait, .tv_nsec = (long)((wait - (time_t)wait) * 1e9)};
        if (ppoll(inputs, last_id + 1, &timeout, NULL) <= 0) continue;
        for (int id = 1; id <= last_id; id++) {
            if (inputs[id].revents) receive(id);
        }
        if (inputs[0].revents) obey();
    }
}
