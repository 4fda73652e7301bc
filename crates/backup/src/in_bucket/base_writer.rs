//! Uploads the objects of a base.

use bytes::Bytes;
use longhaul_bucket::{Bucket, BucketError};
use prost::Message;

use super::{Base, encoding, names};

/// A base that is being uploaded. Readers ignore it until it is finished.
pub struct BaseWriter {
    bucket: Bucket,
    base: Base,
}

impl BaseWriter {
    /// Begins a base in the folder of a backup. `base` has no parts yet.
    #[must_use]
    pub fn new(bucket: Bucket, base: Base) -> Self {
        Self { bucket, base }
    }

    /// Uploads the next part: whole rows that had `bytes` before [`encoding::pack`].
    ///
    /// # Errors
    /// The request has failed. It can be repeated.
    pub async fn add(&mut self, part: Bytes, bytes: usize) -> Result<(), BucketError> {
        let name = names::part(&names::base(&self.base), self.base.parts + 1);
        self.bucket.put(&name, part).await?;
        self.base.parts += 1;
        self.base.bytes += bytes as u64;
        Ok(())
    }

    /// Uploads the manifest, and returns it.
    ///
    /// # Errors
    /// The request has failed. It can be repeated.
    pub async fn finish(&self) -> Result<Base, BucketError> {
        let name = names::manifest(&names::base(&self.base));
        let object = encoding::pack(&self.base.encode_to_vec());
        self.bucket.put(&name, object).await?;
        Ok(self.base.clone())
    }
}
