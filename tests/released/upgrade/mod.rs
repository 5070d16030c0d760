//! Live clusters of the released programs become clusters of this one, on the same directories and files.

mod killed;
mod rolling;

mod stage;
mod stopped;
mod unfinished;
mod version_1;
mod versions;
