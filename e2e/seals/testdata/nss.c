// A PKCS #11 library that is NSS's software token, with the database in the directory NSS_DIR. NSS takes its settings only from the reserved
// member of C_Initialize's argument.
#include <dlfcn.h>
#include <stddef.h>

typedef unsigned long function(void *);

struct functions {
	unsigned char version[2];
	function *initialize, *others[67];
};

static struct functions *nss, changed;

static unsigned long initialize(void *unused) {
	struct {
		void *mutexes[4];
		unsigned long flags;
		const char *settings;
		void *reserved;
	} arguments = {.flags = 2 /* CKF_OS_LOCKING_OK */, .settings = "configdir='sql:" NSS_DIR "' dbTokenDescription='prod'"};
	return nss->initialize(&arguments);
}

unsigned long C_GetFunctionList(struct functions **list) {
	void *library = dlopen("libsoftokn3.so", RTLD_NOW | RTLD_DEEPBIND);
	if (library == NULL || ((function *)dlsym(library, "C_GetFunctionList"))(&nss) != 0) {
		return 5; // CKR_GENERAL_ERROR
	}
	changed = *nss;
	changed.initialize = initialize;
	*list = &changed;
	return 0;
}
