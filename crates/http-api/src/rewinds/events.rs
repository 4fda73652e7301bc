//! Tells which late events a rewind delivers, and which it drops.

use longhaul_engine::rewind::RewindOptions;
use longhaul_http_types::LateEvents;
use longhaul_routing::RewindPreview;

use crate::render;

/// The late events of an instance and of the descendants that are rewound with it.
#[derive(Debug)]
pub(crate) struct Events {
    pub(crate) delivered: Option<LateEvents>,
    pub(crate) dropped: Option<LateEvents>,
}

impl Events {
    pub(super) fn of(preview: &RewindPreview, options: &RewindOptions) -> Self {
        let (own, below) = (&preview.subject, &preview.descendants);
        let own = render::late_events(own.late_events.kept, &own.leftovers.event_names);
        let below = render::late_events(below.kept_events, &below.event_names);
        let parts = [
            (own, options.drops_late_events()),
            (below, options.drop_kept_events),
        ];
        let sum = |are_dropped: bool| {
            let meant = parts.iter().filter(|(_, drops)| *drops == are_dropped);
            LateEvents::sum(meant.filter_map(|(events, _)| events.clone()))
        };
        Self {
            delivered: sum(false),
            dropped: sum(true),
        }
    }
}
