/*
 * Keeps a static program from loading this machine's shared libraries. They are
 * built for another C library than the one in the program, and crash it.
 *
 * glibc would load the modules that nsswitch.conf(5) names, and OpenSSL the
 * providers and engines of openssl.cnf. The sources "files" and "dns" are part
 * of glibc itself since 2.34.
 */
#include <nss.h>
#include <stdlib.h>

#include <openssl/crypto.h>

static void __attribute__((constructor)) use_no_modules(void)
{
	if (__nss_configure_lookup("hosts", "files dns") != 0 ||
	    __nss_configure_lookup("passwd", "files") != 0 ||
	    __nss_configure_lookup("group", "files") != 0 ||
	    __nss_configure_lookup("initgroups", "files") != 0 ||
	    OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) != 1) {
		abort(); /* Out of memory. */
	}
}
