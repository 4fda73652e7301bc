//! Reads the rows of a partition in the format of backups.

use longhaul_backup::rows;
use longhaul_engine::TableFault;
use longhaul_storage::RowsView;

/// Consecutive rows.
#[derive(Debug, Default)]
pub struct Chunk {
    /// Their encoding.
    pub rows: Vec<u8>,
    /// Their number; zero at the end.
    pub count: u64,
    /// The key of the last one.
    pub last: Vec<u8>,
}

/// Returns about `bytes` of the rows after the key `after`, which is empty at first. Blocks.
///
/// # Errors
/// The store is broken.
pub fn read_chunk(view: &dyn RowsView, after: &[u8], bytes: usize) -> Result<Chunk, TableFault> {
    // The smallest key that is greater than `after`.
    let start = match after {
        [] => Vec::new(),
        after => [after, &[0]].concat(),
    };
    let (mut cursor, mut chunk) = (view.walk(start..vec![u8::MAX])?, Chunk::default());
    while let Some((key, value)) = cursor.row().filter(|_| chunk.rows.len() < bytes) {
        rows::put(key, value, &mut chunk.rows);
        chunk.count += 1;
        key.clone_into(&mut chunk.last);
        cursor.advance()?;
    }
    Ok(chunk)
}
