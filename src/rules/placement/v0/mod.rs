//! How cluster version 0 chooses regions and addresses. Its logs must replay as they were written, so nothing here may change.

pub(crate) mod addresses;
pub(crate) mod regions;
