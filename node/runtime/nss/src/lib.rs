//! Keeps static programs from loading the modules that `/etc/nsswitch.conf` names.
//!
//! Such a module brings the machine's own glibc into the process. With systemd's `myhostname`, the first lookup of a
//! host then ends in a segmentation fault.

/// Makes a static program look up hosts and users only in `/etc` and by DNS. Has no effect on other programs.
/// Call it before the first lookup.
pub fn use_built_in_services() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[expect(unsafe_code, reason = "the services are selected by a function of C")]
    if cfg!(target_feature = "crt-static") {
        use std::ffi::{c_char, c_int};

        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
        }

        // These services are a part of glibc since version 2.34. Without `HOME`, the home folder is found in `passwd`.
        for (database, services) in [(c"hosts", c"files dns"), (c"passwd", c"files")] {
            // SAFETY: the declaration is that of `nss.h`, and both strings are static and end with a zero.
            unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
        }
    }
}
