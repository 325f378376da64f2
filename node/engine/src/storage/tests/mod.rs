//! Tests of the sealed files and of the store.

mod catalogue;
mod crash;
mod damage;
mod driven;
mod faults;
mod older_files;
mod parts;
mod rebuild;
mod sample;
mod scrub;
mod store;
mod swapped;
mod tables;
