//! The status page, which says how to connect to this node.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

/// The content of the status page.
#[derive(Debug, Clone)]
pub struct About {
    /// The connection string for SDKs.
    pub connection_string: String,
    /// The data directory; `None` if it is temporary.
    pub data_dir: Option<PathBuf>,
    /// The node's cluster; set once the cluster is formed.
    pub formed: Arc<OnceLock<Formed>>,
}

/// Properties of a cluster that are fixed when it is formed.
#[derive(Debug, Clone)]
pub struct Formed {
    /// The id of the cluster.
    pub cluster: String,
    /// Number of partitions that instances are divided into.
    pub partitions: u16,
}

const WITHOUT_DASHBOARD: &str = "<p>This binary was built without its dashboard. Build <code>ui/</code> first \
     (<code>npm ci &amp;&amp; npm run build</code>), then the binary again; the CLI and the HTTP API work either \
     way.</p>\n";

impl About {
    /// Returns the status page.
    pub(super) fn page(&self, ready: bool) -> String {
        self.page_with(ready, "")
    }

    /// Returns the page that is shown instead of the dashboard if the binary was built without it.
    pub(super) fn notice(&self, ready: bool) -> String {
        self.page_with(ready, WITHOUT_DASHBOARD)
    }

    fn page_with(&self, ready: bool, remark: &str) -> String {
        let state = if ready { "ready" } else { "not ready" };
        let data = match &self.data_dir {
            Some(dir) => escaped(&dir.display().to_string()),
            None => "deleted when the process ends".to_owned(),
        };
        let formed = match self.formed.get() {
            Some(Formed {
                cluster,
                partitions,
            }) => format!(
                "<dt>Cluster</dt><dd><code>{}</code></dd>\n<dt>Partitions</dt><dd>{partitions}</dd>\n",
                escaped(cluster)
            ),
            None => "<dt>Cluster</dt><dd>waits for its other nodes</dd>\n".to_owned(),
        };
        format!(
            "<!doctype html>\n\
             <html lang=\"en\">\n\
             <head><meta charset=\"utf-8\"><title>Longhaul</title></head>\n\
             <body>\n\
             <h1>Longhaul {version}</h1>\n\
             <p>This node is {state}.</p>\n\
             {remark}\
             <dl>\n\
             <dt>Connection string</dt><dd><code>{connection_string}</code></dd>\n\
             <dt>Data</dt><dd><code>{data}</code></dd>\n\
             {formed}\
             </dl>\n\
             <p><a href=\"/openapi.json\">HTTP API</a> · <a href=\"/metrics\">Metrics</a> · <a href=\"/healthz\">Liveness</a> · <a href=\"/readyz\">Readiness</a></p>\n\
             </body>\n\
             </html>\n",
            version = env!("CARGO_PKG_VERSION"),
            connection_string = escaped(&self.connection_string),
        )
    }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_says_how_to_connect_and_shows_text_as_text() {
        let about = About {
            connection_string: "Endpoint=http://localhost:8080;TaskHub=default;Authentication=None"
                .to_owned(),
            data_dir: Some("/a/<script>&\"".into()),
            formed: Arc::default(),
        };
        assert!(about.page(false).contains("waits for its other nodes"));
        about.formed.get_or_init(|| Formed {
            cluster: "c1".repeat(16),
            partitions: 4,
        });
        let page = about.page(true);
        assert!(page.contains("c1c1"));
        assert!(page.contains(&about.connection_string));
        assert!(page.contains("/a/&lt;script&gt;&amp;&quot;"));
        assert!(page.contains("is ready"));
        assert!(about.page(false).contains("is not ready"));
        let remark = "built without its dashboard";
        assert!(about.notice(true).contains(remark) && !page.contains(remark));
    }
}
