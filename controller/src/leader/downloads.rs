//! Downloads images and language models into blobs.

pub mod decompressor;
pub(crate) mod downloader;
pub(crate) mod images;
pub(crate) mod models;
