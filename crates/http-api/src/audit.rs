//! The notes of the present request for the audit log. They are local to its task, so that each call of the SDKs' service
//! that a route makes adds what it changes.

use longhaul_auth::AuditNotes;

tokio::task_local! {
    static NOTES: AuditNotes;
}

/// Runs a request with its notes.
pub(crate) async fn with_notes<T>(notes: AuditNotes, request: impl Future<Output = T>) -> T {
    NOTES.scope(notes, request).await
}

/// Returns the notes of the present request; outside a request, notes that go nowhere.
pub(crate) fn notes() -> AuditNotes {
    NOTES.try_with(Clone::clone).unwrap_or_default()
}
