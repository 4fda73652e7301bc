//! The response to calls that Longhaul does not serve.

use tonic::Status;

/// Returns `UNIMPLEMENTED` for the path of a call, with what its caller can do instead. SDKs fall back to older calls on
/// this code.
#[must_use]
pub fn unserved(path: &str) -> Status {
    let call: String = path.trim_start_matches('/').chars().take(200).collect();
    let advice = if call.starts_with("microsoft.durabletask.sandboxes.") {
        "it starts no sandbox containers. Leave out the declaration of worker profiles, and run the image of each profile \
         yourself, for example as a Deployment with a sandboxed runtime class. A sandbox worker that is started in this way \
         runs its activities"
    } else if call.contains("ExtendedSession") || call.contains("/ReleaseTask") {
        "it has no extended sessions for this SDK. The worker continues without them, so the option can be switched off"
    } else {
        "the SDK may be newer than this release. Upgrade Longhaul, or do without the feature that makes this call"
    };
    Status::unimplemented(format!(
        "Longhaul {} does not serve {call}: {advice}",
        env!("CARGO_PKG_VERSION")
    ))
}
