// A program that uses libkeyward-pkcs11.so, for TestPKCS11Library. Its arguments name scenarios. It prints the first check that fails.
//
// The library starts the script ./keyward, which appends its process ID to ./started. If ./fake exists, the script runs this program with
// the arguments in that file instead of keyward.

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

typedef unsigned long word;
struct value {
	word type;
	const void *data;
	word length;
};

word C_Initialize(void *), C_Finalize(void *), C_GetTokenInfo(word, void *), C_GetSlotList(char, word *, word *);
word C_OpenSession(word, word, void *, void *, word *), C_CloseSession(word), C_GetSessionInfo(word, word *);
word C_Login(word, word, const char *, word), C_Logout(word);
word C_FindObjectsInit(word, struct value *, word), C_FindObjects(word, word *, word, word *), C_FindObjectsFinal(word);
word C_GetAttributeValue(word, word, struct value *, word), C_CreateObject(word, struct value *, word, word *);
word C_GenerateKey(word, struct value *, struct value *, word, word *), C_GenerateRandom(word, void *, word);
word C_GenerateKeyPair(word, struct value *, struct value *, word, struct value *, word, word *, word *);
word C_DeriveKey(word, struct value *, word, struct value *, word, word *), C_WrapKey(word, struct value *, word, word, void *, word *);
word C_SignInit(word, struct value *, word), C_Sign(word, void *, word, void *, word *);
word C_VerifyInit(word, struct value *, word), C_Verify(word, void *, word, void *, word);
word C_DigestInit(word, struct value *), C_Digest(word, void *, word, void *, word *), C_DigestUpdate(word, void *, word);
word C_EncryptInit(word, struct value *, word), C_Encrypt(word, void *, word, void *, word *);
word C_DecryptInit(word, struct value *, word), C_Decrypt(word, void *, word, void *, word *);

enum {
	OK, ARGUMENTS_BAD = 0x7, DATA_LEN_RANGE = 0x21, DEVICE_ERROR = 0x30, MECHANISM_PARAM_INVALID = 0x71, OBJECT_HANDLE_INVALID = 0x82,
	OPERATION_NOT_INITIALIZED = 0x91, SESSION_HANDLE_INVALID = 0xb3, BUFFER_TOO_SMALL = 0x150, NOT_INITIALIZED = 0x190, ALREADY_INITIALIZED,
};
enum { CLASS, LABEL = 3, KEY_TYPE = 0x100, ENCRYPT = 0x104, DECRYPT, VALUE_LEN = 0x161, EC_PARAMS = 0x180, EC_POINT, WRAP_TEMPLATE = 0x40000211 };
enum { CHECK_VALUE = 0x90, WRAP = 0x106, DERIVE = 0x10c, MODULUS_BITS = 0x121, PUBLIC_EXPONENT };
enum { PUBLIC_KEY = 2, PRIVATE_KEY, SECRET_KEY, EC = 3, AES = 0x1f, MGF1_SHA256 = 2 };
enum { KDF_COUNTER = 4, KDF_LABEL, KDF_CONTEXT, KDF_LENGTH };
#define COUNTER_KDF 0x80000001 // AWS's
enum { RSA_KEY_PAIR_GEN, SHA256 = 0x250, SHA256_HMAC, RSA_AES_KEY_WRAP = 0x1054, ECDSA = 0x1041, AES_KEY_GEN = 0x1080, AES_GCM = 0x1087 };
enum { PUBLIC_SESSION = 2, USER_SESSION, THREADS = 8 };

#define EQUAL(got, want) equal((word)(got), (word)(want), #got, __LINE__)
#define MUST(call) equal((word)(call), OK, #call, __LINE__)
#define CHECK(condition) equal(!!(condition), true, #condition, __LINE__)
#define NUMBER(type, n) {type, &(word){n}, sizeof(word)}
#define YES(type) {type, "\1", 1}

static void equal(word got, word want, const char *what, int line) {
	if (got != want) {
		dprintf(STDERR_FILENO, "line %d: %s is %#lx, not %#lx\n", line, what, got, want);
		_exit(1);
	}
}

static void nap(void) { usleep(10000); }

static double now(void) {
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec + t.tv_nsec / 1e9;
}

static word open_session(void) {
	word s;
	MUST(C_OpenSession(0, 6, NULL, NULL, &s));
	return s;
}

// begin starts the library and logs in.
static word begin_as(const char *pin) {
	MUST(C_Initialize(NULL));
	word s = open_session();
	MUST(C_Login(s, 1, pin, strlen(pin)));
	return s;
}

static word begin(void) { return begin_as("app:app-password"); }

static word find(word s, word class) {
	word key, found;
	MUST(C_FindObjectsInit(s, (struct value[]){NUMBER(CLASS, class), {LABEL, "signer", 6}}, 2));
	MUST(C_FindObjects(s, &key, 1, &found));
	MUST(C_FindObjectsFinal(s));
	EQUAL(found, 1);
	return key;
}

// sign also verifies the signature of data that no other call has, so a reply that reaches the wrong thread is noticed.
static word sign(word s, word private, word public) {
	static atomic_ulong count;
	word digest[4] = {++count}, signature[8], length = sizeof signature, code;
	struct value how = {ECDSA, NULL, 0};
	if ((code = C_SignInit(s, &how, private)) || (code = C_Sign(s, digest, sizeof digest, signature, &length)) || (code = C_VerifyInit(s, &how, public)))
		return code;
	return C_Verify(s, digest, sizeof digest, signature, length);
}

static word generate(word s, word *key) {
	return C_GenerateKey(s, &(struct value){AES_KEY_GEN, NULL, 0}, (struct value[]){NUMBER(VALUE_LEN, 32), YES(ENCRYPT), YES(DECRYPT)}, 3, key);
}

// starts returns how many processes were started, and the last one.
static int starts(int *last) {
	FILE *f = fopen("started", "r");
	int count = 0;
	for (int pid; fscanf(f, "%d", &pid) == 1; count++) {
		if (last != NULL)
			*last = pid;
	}
	fclose(f);
	return count;
}

static int process(void) {
	int pid = 0;
	CHECK(starts(&pid) > 0);
	return pid;
}

// descriptors returns the number of open files of a process's first thread.
static int descriptors(int pid) {
	char path[64];
	sprintf(path, "/proc/%d/fd", pid);
	DIR *dir = opendir(path);
	int count = 0;
	for (struct dirent *e; dir != NULL && (e = readdir(dir)) != NULL;)
		count += e->d_name[0] != '.';
	if (dir != NULL)
		closedir(dir);
	return count;
}

// resumed returns the state of a session as soon as a process answers.
static word resumed(word s) {
	word info[4], code;
	while ((code = C_GetSessionInfo(s, info)) == DEVICE_ERROR)
		nap();
	MUST(code);
	return info[1];
}

static void fake(const char *arguments) {
	FILE *f = fopen("fake", "w");
	fputs(arguments, f);
	MUST(fclose(f));
}

static void await_child(int child) {
	int status;
	EQUAL(waitpid(child, &status, 0), child);
	MUST(status);
}

// The load is threads that sign until they are stopped.
static struct {
	pthread_t threads[THREADS];
	word sessions[THREADS], private, public;
	atomic_ulong signatures[THREADS];
	atomic_bool stop, may_fail;
} load;

static void *keep_signing(void *argument) {
	for (word i = (word)argument; !load.stop;) {
		word code = sign(load.sessions[i], load.private, load.public);
		if (code == OK)
			load.signatures[i]++;
		else if (load.may_fail && (code == DEVICE_ERROR || code == OPERATION_NOT_INITIALIZED || code == NOT_INITIALIZED))
			nap();
		else
			MUST(code);
	}
	return NULL;
}

static void await_signatures(void) {
	for (int i = 0; i < THREADS; i++) {
		for (word enough = load.signatures[i] + 10; load.signatures[i] < enough;)
			nap();
	}
}

static void start_load(word s, bool may_fail) {
	load.private = find(s, PRIVATE_KEY), load.public = find(s, PUBLIC_KEY);
	load.stop = false;
	load.may_fail = may_fail;
	for (word i = 0; i < THREADS; i++) {
		load.sessions[i] = open_session();
		MUST(pthread_create(&load.threads[i], NULL, keep_signing, (void *)i));
	}
	await_signatures();
}

static void stop_load(void) {
	load.stop = true;
	for (int i = 0; i < THREADS; i++)
		MUST(pthread_join(load.threads[i], NULL));
}

static volatile sig_atomic_t signals;

static void count_signal(int number) { signals += number != 0; }

// unnoticed checks that the process has no effect on the program's children, signals and descriptors.
static void unnoticed(void) {
	signal(SIGCHLD, count_signal);
	int before = descriptors(getpid()), pipe_ends[2];
	MUST(pipe(pipe_ends));
	MUST(close(STDIN_FILENO));
	word s = begin();
	EQUAL(C_Initialize(NULL), ALREADY_INITIALIZED);
	EQUAL(open("/dev/null", O_RDONLY), STDIN_FILENO);
	close(pipe_ends[1]);
	EQUAL(poll(&(struct pollfd){pipe_ends[0], POLLIN, 0}, 1, 0), 1); // the process has no copy
	close(pipe_ends[0]);
	CHECK(waitpid(-1, NULL, WNOHANG | __WALL) < 0 && errno == ECHILD);
	struct rlimit core;
	MUST(prlimit(process(), RLIMIT_CORE, NULL, &core));
	EQUAL(core.rlim_max, 0); // it has the PIN
	sigset_t mask;
	sigemptyset(&mask);
	pthread_sigmask(SIG_SETMASK, NULL, &mask);
	CHECK(sigisemptyset(&mask));

	// A daemon closes descriptors that it does not know, and opens others.
	int own[2], socket = 3;
	while (!(fcntl(socket, F_GETFD) == FD_CLOEXEC && getsockname(socket, &(struct sockaddr){0}, &(socklen_t){16}) == 0))
		CHECK(++socket < 100);
	MUST(socketpair(AF_UNIX, SOCK_STREAM, 0, own));
	EQUAL(dup2(own[0], socket), socket);
	EQUAL(resumed(s), USER_SESSION);
	MUST(C_Finalize(NULL));
	EQUAL(poll(&(struct pollfd){own[1], POLLIN, 0}, 1, 0), 0);
	MUST(close(socket) | close(own[0]) | close(own[1]));

	EQUAL(C_Finalize(NULL), NOT_INITIALIZED);
	EQUAL(descriptors(getpid()), before);
	EQUAL(signals, 0);
	signal(SIGCHLD, SIG_DFL);
}

static void arguments(void) {
	word s = begin(), length = 0, key;
	unsigned char out[64], *large = calloc(1, 17 << 20);
	struct value sha = {SHA256, NULL, 0};
	MUST(C_DigestInit(s, &sha));
	MUST(C_Digest(s, "abc", 3, NULL, &length));
	EQUAL(length--, 32);
	EQUAL(C_Digest(s, "abc", 3, out, &length), BUFFER_TOO_SMALL);
	MUST(C_Digest(s, "abc", 3, out, &length));
	MUST(memcmp(out, "\xba\x78\x16\xbf", 4));

	// Each error ends the operation, or the next C_DigestInit would fail.
	MUST(C_DigestInit(s, &sha));
	EQUAL(C_Digest(s, "abc", 3, out, NULL), ARGUMENTS_BAD);
	MUST(C_DigestInit(s, &sha));
	EQUAL(C_DigestUpdate(s, NULL, 3), ARGUMENTS_BAD);
	MUST(C_DigestInit(s, &sha));
	MUST(C_DigestUpdate(s, large, 15 << 20));
	EQUAL(C_DigestUpdate(s, large, 17 << 20), DATA_LEN_RANGE);
	MUST(C_DigestInit(s, &sha));
	free(large);
	EQUAL(C_SignInit(s, NULL, 1), ARGUMENTS_BAD);

	// A key whose handle has no place is not generated.
	EQUAL(generate(s, NULL), ARGUMENTS_BAD);
	MUST(C_FindObjectsInit(s, (struct value[]){NUMBER(VALUE_LEN, 32)}, 1));
	MUST(C_FindObjects(s, &key, 1, &length));
	EQUAL(length, 0);
	MUST(C_Finalize(NULL));
}

// gcm lets the HSM choose the IV, with both forms of CK_GCM_PARAMS. Like Java, it frees the parameter before it encrypts.
static void gcm(void) {
	word s = begin(), key;
	MUST(generate(s, &key));
	for (int i = 0; i < 2; i++) {
		unsigned char *iv = calloc(1, 12), zeros[12] = {0}, chosen[12], sealed[20], opened[20];
		word with_bits[] = {(word)iv, 12, 96, (word) "aad", 3, 128}, without[] = {(word)iv, 12, (word) "aad", 3, 128}, length, size = sizeof opened;
		struct value forms[] = {{AES_GCM, with_bits, sizeof with_bits}, {AES_GCM, without, sizeof without}};
		EQUAL(C_EncryptInit(s, &(struct value){AES_GCM, without, 32}, key), MECHANISM_PARAM_INVALID);
		MUST(C_EncryptInit(s, &forms[i], key));
		memcpy(chosen, iv, sizeof chosen);
		free(iv);
		with_bits[0] = without[0] = (word)chosen;
		MUST(C_Encrypt(s, "text", 4, NULL, &length));
		EQUAL(length--, sizeof sealed);
		EQUAL(C_Encrypt(s, "text", 4, sealed, &length), BUFFER_TOO_SMALL);
		MUST(C_Encrypt(s, "text", 4, sealed, &length));
		CHECK(memcmp(chosen, zeros, sizeof chosen) != 0);
		MUST(C_DecryptInit(s, &forms[1 - i], key));
		MUST(C_Decrypt(s, sealed, length, opened, &size));
		CHECK(size == 4 && memcmp(opened, "text", 4) == 0);
	}
	MUST(C_Finalize(NULL));
}

// pointers passes structures that point to others: templates in a template, and the parameters of a KDF and of RSA-AES.
static void pointers(void) {
	word s = begin(), base, class = 0;
	struct value rule[] = {NUMBER(CLASS, SECRET_KEY)}, inner = {0}, outer = {WRAP_TEMPLATE, NULL, 0};
	struct value wanted[] = {NUMBER(VALUE_LEN, 32), YES(DERIVE), YES(WRAP), {WRAP_TEMPLATE, rule, sizeof rule}};
	MUST(C_GenerateKey(s, &(struct value){AES_KEY_GEN, NULL, 0}, wanted, 4, &base));
	MUST(C_GetAttributeValue(s, base, &outer, 1));
	EQUAL(outer.length, sizeof inner);
	outer.data = &inner;
	MUST(C_GetAttributeValue(s, base, &outer, 1));
	CHECK(inner.type == CLASS && inner.length == sizeof class);
	inner.data = &class;
	MUST(C_GetAttributeValue(s, base, &outer, 1));
	EQUAL(class, SECRET_KEY);

	struct value aes[] = {NUMBER(CLASS, SECRET_KEY), NUMBER(KEY_TYPE, AES), NUMBER(VALUE_LEN, 32)};
	word checks[3] = {0}, key;
	for (int i = 0; i < 3; i++) {
		struct value parts[] = {NUMBER(KDF_COUNTER, 32), {KDF_LENGTH, (word[]){1, 32}, 16}, {KDF_LABEL, "l", 1}, {KDF_CONTEXT, i < 2 ? "a" : "b", 1}};
		word kdf[] = {SHA256_HMAC, 4, (word)parts};
		MUST(C_DeriveKey(s, &(struct value){COUNTER_KDF, kdf, sizeof kdf}, base, aes, 3, &key));
		MUST(C_GetAttributeValue(s, key, &(struct value){CHECK_VALUE, &checks[i], 8}, 1));
	}
	CHECK(checks[0] == checks[1] && checks[1] != checks[2]);

	struct value rsa[] = {NUMBER(MODULUS_BITS, 2048), {PUBLIC_EXPONENT, "\1\0\1", 3}, YES(WRAP)};
	word public, private, oaep[] = {SHA256, MGF1_SHA256, 0, 0, 0}, parameter[] = {256, (word)oaep}, length;
	MUST(C_GenerateKeyPair(s, &(struct value){RSA_KEY_PAIR_GEN, NULL, 0}, rsa, 3, NULL, 0, &public, &private));
	struct value how = {RSA_AES_KEY_WRAP, parameter, sizeof parameter};
	MUST(C_WrapKey(s, &how, public, key, NULL, &length));
	EQUAL(length, 256 + 32 + 8);
	parameter[1] = 0;
	EQUAL(C_WrapKey(s, &how, public, key, NULL, &length), MECHANISM_PARAM_INVALID);
	MUST(C_Finalize(NULL));
}

// copy_public makes a session object that only the process has.
static word copy_public(word s) {
	char curve[32], point[80];
	struct value list[] = {{EC_PARAMS, curve, sizeof curve}, {EC_POINT, point, sizeof point}, NUMBER(CLASS, PUBLIC_KEY), NUMBER(KEY_TYPE, EC)};
	word copy;
	MUST(C_GetAttributeValue(s, find(s, PUBLIC_KEY), list, 2));
	MUST(C_CreateObject(s, list, 4, &copy));
	return copy;
}

static void killed(void) {
	word s = begin(), closed = open_session(), local = copy_public(s), key;
	MUST(generate(s, &key));
	MUST(C_CloseSession(closed));
	start_load(s, true);
	for (int i = 0; i < 2; i++) {
		int before = starts(NULL);
		MUST(kill(process(), SIGKILL));
		await_signatures();
		EQUAL(starts(NULL), before + 1);
	}
	stop_load();
	CHECK(open_session() != closed && copy_public(s) != local);
	EQUAL(C_CloseSession(closed), SESSION_HANDLE_INVALID);
	EQUAL(C_GetAttributeValue(s, local, &(struct value){LABEL, NULL, 0}, 1), OBJECT_HANDLE_INVALID);
	EQUAL(C_GetAttributeValue(s, key, &(struct value){LABEL, NULL, 0}, 1), OBJECT_HANDLE_INVALID);

	MUST(C_Logout(s));
	MUST(kill(process(), SIGKILL));
	EQUAL(resumed(s), PUBLIC_SESSION);
	MUST(C_Finalize(NULL));
}

// finalized ends the library during the calls of other threads.
static void finalized(void) {
	start_load(begin(), true);
	MUST(C_Finalize(NULL));
	stop_load();
}

// forks forks while threads sign. Every tenth child signs, too, which takes a process and a login.
static void forks(void) {
	word s = begin();
	start_load(s, false);
	int before = descriptors(getpid());
	for (int i = 0; i < 300; i++) {
		int child = fork();
		if (child == 0) {
			EQUAL(descriptors(getpid()), before - 1);
			EQUAL(C_CloseSession(s), NOT_INITIALIZED);
			if (i % 10 == 0)
				MUST(sign(begin(), load.private, load.public));
			_exit(0);
		}
		await_child(child);
	}
	await_signatures();
	stop_load();
	MUST(C_Finalize(NULL));
}

// password kills the processes of more programs than may try a wrong password, and changes the password before they continue.
static void password(void) {
	int ready[2], changed[2], children[6];
	char byte;
	MUST(pipe(ready) | pipe(changed));
	for (int i = 0; i < 6; i++) {
		if ((children[i] = fork()) == 0) {
			word s = begin_as("moved:old-password");
			MUST(kill(process(), SIGKILL));
			close(changed[1]);
			EQUAL(write(ready[1], "", 1), 1);
			EQUAL(read(changed[0], &byte, 1), 0);
			EQUAL(resumed(s), PUBLIC_SESSION);
			_exit(0);
		}
		EQUAL(read(ready[0], &byte, 1), 1);
	}
	for (int i = 0; system("keyward cloudhsm-cli user change-password --username moved --role crypto-user --password new-password") != 0; i++)
		CHECK(i < 100); // until the HSMs have noticed that the logins have ended
	close(changed[1]);
	for (int i = 0; i < 6; i++)
		await_child(children[i]);
	begin_as("moved:new-password");
	MUST(C_Finalize(NULL));
}

// broken replaces keyward with programs that die.
static void broken(void) {
	fake("fake-nothing");
	EQUAL(C_Initialize(NULL), DEVICE_ERROR);
	fake("fake-crash");
	double began = now();
	int before = starts(NULL);
	MUST(C_Initialize(NULL));
	word key;
	EQUAL(generate(1, &key), DEVICE_ERROR);
	EQUAL(starts(NULL), before + 1); // no other process got the request
	fake("fake-nothing");
	while (starts(NULL) < before + 4)
		EQUAL(generate(1, &key), DEVICE_ERROR);
	CHECK(now() - began > 1.9);
	MUST(C_Finalize(NULL));
	MUST(unlink("fake"));
}

// garbage gets malformed replies. The address sanitizer guards the buffers.
static void garbage(void) {
	fake("fake-replies");
	MUST(C_Initialize(NULL));
	int accepted = 0, refused = 0;
	for (int i = 0; i < 2000; i++) {
		char small[5], token[208];
		word slots[2], count = 2, length = sizeof small;
		struct value inner[] = {{0, small, sizeof small}}, list[] = {{LABEL, small, sizeof small}, {WRAP_TEMPLATE, inner, sizeof inner}};
		word codes[] = {
			C_GetSlotList(1, slots, &count), C_GetTokenInfo(0, token), C_Encrypt(1, "", 0, small, &length),
			C_GenerateRandom(1, small, sizeof small), C_GetAttributeValue(1, 1, list, 2), C_GetAttributeValue(1, 1, list + 1, 1),
		};
		for (int j = 0; j < 6; j++)
			accepted += codes[j] == OK, refused += codes[j] == DEVICE_ERROR;
	}
	CHECK(accepted > 0 && refused > 0);
	MUST(C_Finalize(NULL));
	fake("fake-frames");
	MUST(C_Initialize(NULL));
	EQUAL(C_Logout(1), DEVICE_ERROR);
	MUST(C_Finalize(NULL));
	MUST(unlink("fake"));
}

// adopted runs in a program that adopts orphans, like process 1. The library must reap its own processes, and no other.
static void adopted(void) {
	MUST(prctl(PR_SET_CHILD_SUBREAPER, 1));
	int own = vfork();
	if (own == 0)
		_exit(0);
	word s = begin();
	MUST(kill(process(), SIGKILL));
	EQUAL(resumed(s), USER_SESSION);
	MUST(C_Finalize(NULL));

	fake("fake-nothing");
	EQUAL(C_Initialize(NULL), DEVICE_ERROR);
	MUST(unlink("fake"));

	MUST(C_Initialize(NULL)); // the program reaps this one
	MUST(kill(process(), SIGKILL));
	EQUAL(waitpid(process(), NULL, 0), process());
	MUST(C_Finalize(NULL));

	await_child(own);
	CHECK(waitpid(-1, NULL, WNOHANG | __WALL) < 0 && errno == ECHILD);
	MUST(prctl(PR_SET_CHILD_SUBREAPER, 0));
}

// The rest runs in place of keyward.

static uint32_t read_request(void) {
	uint32_t header[3];
	char body[1024];
	if (recv(0, header, sizeof header, MSG_WAITALL) != sizeof header)
		_exit(0);
	if (header[2] != 0)
		EQUAL(recv(0, body, ntohl(header[2]), MSG_WAITALL), ntohl(header[2]));
	return header[0];
}

static void write_reply(uint32_t id, const void *body, uint32_t length) {
	EQUAL(write(1, (uint32_t[]){id, 0, htonl(length)}, 12), 12);
	EQUAL(write(1, body, length), length);
}

static void greet(void) {
	char version;
	MUST(fcntl(0, F_SETFL, 0)); // blocking
	EQUAL(read(0, &version, 1), 1);
	EQUAL(write(1, &version, 1), 1);
	read_request();
	write_reply(0, (word[4]){0}, 32);
	write_reply(0, "state", 5);
}

static void fake_nothing(void) {}

static void fake_crash(void) { greet(), read_request(); }

static void fake_replies(void) {
	static const word plausible[] = {0, 0, 1, 2, LABEL, 5, 6, 8, 24, 48, WRAP_TEMPLATE, WRAP_TEMPLATE, 1UL << 61, ~0UL};
	for (greet();;) {
		word body[32] = {OK};
		for (int i = 1; i < 32; i++)
			body[i] = plausible[rand() % 14];
		write_reply(read_request(), body, 1 + rand() % (rand() % 2 ? 32 : sizeof body));
	}
}

static void fake_frames(void) {
	greet();
	write_reply(read_request() + 1, "for nobody", 10);
	read_request();
}

int main(int count, char **names) {
	static const struct {
		const char *name;
		void (*run)(void);
	} all[] = {
		{"unnoticed", unnoticed}, {"arguments", arguments}, {"gcm", gcm}, {"pointers", pointers}, {"killed", killed}, {"finalized", finalized},
		{"forks", forks}, {"password", password}, {"broken", broken}, {"garbage", garbage}, {"adopted", adopted},
		{"fake-nothing", fake_nothing}, {"fake-crash", fake_crash}, {"fake-replies", fake_replies}, {"fake-frames", fake_frames},
	};
	for (int i = 1; i < count; i++) {
		size_t j = 0;
		while (strcmp(all[j].name, names[i]) != 0)
			CHECK(++j < sizeof all / sizeof *all);
		all[j].run();
	}
}
