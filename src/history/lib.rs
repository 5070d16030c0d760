//! The past, and what can be learned from it.
//!
//! * [`replay`]: a [recording](quorate_stored::recording) runs again under another policy; the report names the switches which that policy would have made.
//! * [`evidence`]: what each switch was based on is exported as a file, which can be verified without a cluster.

pub mod evidence;
pub mod replay;
